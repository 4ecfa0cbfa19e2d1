apiVersion: apps/v1
kind: Deployment
metadata:
  name: worker
spec:
  replicas: 3  # one works, two wait
  minReadySeconds: 30  # a release that fails within this time replaces no old pod
  strategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}  # no old pod goes before a new one is ready
  selector: {matchLabels: {app: worker}}
  template:
    metadata: {labels: {app: worker}}
    spec:
      serviceAccountName: highlander
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      topologySpreadConstraints:
        - {topologyKey: kubernetes.io/hostname, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway,
           labelSelector: {matchLabels: {app: worker}}, matchLabelKeys: [pod-template-hash]}
      containers:
        - name: worker
          image: registry.example/app:1  # yours, with highlander in it
          command: [highlander, serve, --id, worker, --revision, $(REVISION), --http, ":7980",
                    # --notify, 'curl -fsS --data-raw "$HIGHLANDER_MESSAGE" https://ntfy.example.com/worker',
                    --, /usr/bin/worker]
          env:
            - {name: HIGHLANDER_CLUSTER, value: "kubernetes://"}
            - {name: REVISION, valueFrom: {fieldRef: {fieldPath: "metadata.labels['pod-template-hash']"}}}
          readinessProbe: {httpGet: {path: /readyz, port: 7980}, periodSeconds: 2, timeoutSeconds: 5}
          livenessProbe: {httpGet: {path: /healthz, port: 7980}, timeoutSeconds: 5}
          resources: {requests: {cpu: 20m, memory: 64Mi}}  # add what your program needs
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
