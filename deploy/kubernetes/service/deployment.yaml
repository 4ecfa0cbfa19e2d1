apiVersion: apps/v1
kind: Deployment
metadata:
  name: api
spec:
  replicas: 3
  selector: {matchLabels: {app: api}}
  template:
    metadata: {labels: {app: api}}
    spec:
      serviceAccountName: highlander
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: api
          image: registry.example/app:1  # yours, with highlander in it
          command: [highlander, run, --id, api, --service, api, --backoff, 30s, --priority, newest, --http, ":7980", --, /usr/bin/api]
          env:
            - {name: HIGHLANDER_CLUSTER, value: "kubernetes://"}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIPs}}}
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
          readinessProbe: {httpGet: {path: /readyz, port: 7980}, periodSeconds: 2, timeoutSeconds: 5}
          livenessProbe: {httpGet: {path: /healthz, port: 7980}, timeoutSeconds: 5}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
