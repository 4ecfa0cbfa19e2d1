apiVersion: apps/v1
kind: Deployment
metadata:
  name: worker
spec:
  replicas: 3  # one works, two wait
  selector: {matchLabels: {app: worker}}
  template:
    metadata: {labels: {app: worker}}
    spec:
      serviceAccountName: highlander
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: worker
          image: registry.example/app:1  # yours, with highlander in it
          command: [highlander, run, --id, worker, --backoff, 30s, --priority, newest, --http, ":7980", --, /usr/bin/worker]
          env:
            - {name: HIGHLANDER_CLUSTER, value: "kubernetes://"}
          readinessProbe: {httpGet: {path: /readyz, port: 7980}, periodSeconds: 2, timeoutSeconds: 5}
          livenessProbe: {httpGet: {path: /healthz, port: 7980}, timeoutSeconds: 5}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
