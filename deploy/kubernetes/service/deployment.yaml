apiVersion: apps/v1
kind: Deployment
metadata:
  name: api
spec:
  replicas: 3
  minReadySeconds: 30  # a release that fails within this time replaces no old pod
  strategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}  # no old pod goes before a new one is ready
  selector: {matchLabels: {app: api}}
  template:
    metadata: {labels: {app: api}}
    spec:
      serviceAccountName: highlander
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      topologySpreadConstraints:
        - {topologyKey: kubernetes.io/hostname, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway,
           labelSelector: {matchLabels: {app: api}}, matchLabelKeys: [pod-template-hash]}
      containers:
        - name: api
          image: registry.example/app:1  # yours, with highlander in it
          # The Service reaches the pod once --health-url has answered. A release that never answers
          # interrupts the service for --health-start-period, so keep that just above the time to start.
          command: [highlander, serve, --id, api, --service, api, --revision, $(REVISION), --http, ":7980",
                    --health-url, "http://127.0.0.1:8080/", --health-interval, 2s, --health-start-period, 30s,
                    # --notify, 'curl -fsS --data-raw "$HIGHLANDER_MESSAGE" https://ntfy.example.com/api',
                    --, /usr/bin/api]
          env:
            - {name: HIGHLANDER_CLUSTER, value: "kubernetes://"}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIPs}}}
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: REVISION, valueFrom: {fieldRef: {fieldPath: "metadata.labels['pod-template-hash']"}}}
          readinessProbe: {httpGet: {path: /readyz, port: 7980}, periodSeconds: 2, timeoutSeconds: 5}
          livenessProbe: {httpGet: {path: /healthz, port: 7980}, timeoutSeconds: 5}
          resources: {requests: {cpu: 20m, memory: 64Mi}}  # add what your program needs
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
