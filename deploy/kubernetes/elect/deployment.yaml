apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  replicas: 3
  strategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}  # no old pod goes before a new one is ready
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      serviceAccountName: highlander
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      topologySpreadConstraints:
        - {topologyKey: kubernetes.io/hostname, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway,
           labelSelector: {matchLabels: {app: web}}, matchLabelKeys: [pod-template-hash]}
      containers:
        - name: web
          image: registry.example/app:1  # yours; it asks http://127.0.0.1:4040/leader
          command: [/usr/bin/web]
          readinessProbe: {httpGet: {path: /, port: 8080}, periodSeconds: 2, timeoutSeconds: 5}
          resources: {requests: {cpu: 20m, memory: 64Mi}}  # add what your program needs
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
        # An ordinary container gets SIGTERM, and hands over, when the pod begins to stop.
        # A native sidecar would keep the lead until the program has exited.
        - name: highlander
          image: registry.example/highlander:1  # your copy of Highlander's image
          # Without --health-url, a pod would lead while its program is starting, or has died.
          args: [elect, --id, web, --priority, newest, --http, ":4040", --health-url, "http://127.0.0.1:8080/", --health-interval, 5s]
          env:
            - {name: HIGHLANDER_CLUSTER, value: "kubernetes://"}
          readinessProbe: {httpGet: {path: /readyz, port: 4040}, periodSeconds: 2, timeoutSeconds: 5}
          livenessProbe: {httpGet: {path: /healthz, port: 4040}, timeoutSeconds: 5}
          resources: {requests: {cpu: 10m, memory: 32Mi}}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
