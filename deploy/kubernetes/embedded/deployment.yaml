apiVersion: apps/v1
kind: Deployment
metadata:
  name: embedded
spec:
  replicas: 3
  minReadySeconds: 30  # a release that fails within this time replaces no old pod; a new pod also needs 5 s to copy checkpoints
  strategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}  # no old pod goes before a new one is ready
  selector: {matchLabels: {app: embedded}}
  template:
    metadata: {labels: {app: embedded}}
    spec:
      automountServiceAccountToken: false  # Highlander does not use the API server
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      topologySpreadConstraints:
        - {topologyKey: kubernetes.io/hostname, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway,
           labelSelector: {matchLabels: {app: embedded}}, matchLabelKeys: [pod-template-hash]}
      containers:
        - name: worker
          image: registry.example/app:1  # yours, with highlander in it
          command: [highlander, serve, --id, embedded, --revision, $(REVISION), --http, ":7980", --, /usr/bin/worker]
          env:
            # Keep expect above half of the replicas. Without it, each new pod runs the command
            # while DNS still has the addresses of pods that are gone.
            - {name: HIGHLANDER_CLUSTER, value: "gossip://0.0.0.0:7946?join=embedded&expect=2&key-file=/etc/highlander/key"}
            - {name: REVISION, valueFrom: {fieldRef: {fieldPath: "metadata.labels['pod-template-hash']"}}}
          readinessProbe: {httpGet: {path: /readyz, port: 7980}, periodSeconds: 2, timeoutSeconds: 5}
          livenessProbe: {httpGet: {path: /healthz, port: 7980}, timeoutSeconds: 5}
          resources: {requests: {cpu: 20m, memory: 64Mi}}  # add what your program needs
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: key, mountPath: /etc/highlander}
      volumes:
        - {name: key, secret: {secretName: embedded, defaultMode: 0440}}
