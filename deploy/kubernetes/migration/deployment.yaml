apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop
spec:
  replicas: 3
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec:
      serviceAccountName: highlander
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      initContainers:
        - name: migrate  # each pod runs it in turn, so it must be idempotent
          image: registry.example/app:1  # yours, with highlander in it
          command: [highlander, run, --id, migrate, --restart, "no", --stop-exit-code, "143", --, /usr/bin/migrate]
          env:
            - {name: HIGHLANDER_CLUSTER, value: "kubernetes://"}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
      containers:
        - name: shop
          image: registry.example/app:1
          command: [/usr/bin/web]
          env:
            - {name: HIGHLANDER_CLUSTER, value: "kubernetes://"}
          readinessProbe: {httpGet: {path: /, port: 8080}, periodSeconds: 2, timeoutSeconds: 5}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
