apiVersion: apps/v1
kind: Deployment
metadata:
  name: embedded
spec:
  replicas: 3
  minReadySeconds: 30  # a release that fails within this time replaces only one old pod; a new pod also needs 5 s to copy checkpoints
  strategy: {rollingUpdate: {maxSurge: 0, maxUnavailable: 1}}  # with a fourth pod, two pairs could each have the quorum
  selector: {matchLabels: {app: embedded}}
  template:
    metadata: {labels: {app: embedded}}
    spec:
      automountServiceAccountToken: false  # Highlander does not use the API server
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      # Two pods on one machine would be a quorum, so this needs three machines. Unlike a topology
      # spread constraint, the rule also counts a pod that is terminating.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: embedded}}}
      containers:
        - name: worker
          image: registry.example/app:1  # yours, with highlander in it
          command: [highlander, serve, --id, embedded, --revision, $(REVISION), --http, ":7980",
                    # --notify, 'curl -fsS --data-raw "$HIGHLANDER_MESSAGE" https://ntfy.example.com/embedded',
                    --, /usr/bin/worker]
          env:
            # Keep the quorum above half of the replicas.
            - {name: HIGHLANDER_CLUSTER, value: "gossip://0.0.0.0:7946?join=embedded&key-file=/etc/highlander/key&quorum=2"}
            - {name: REVISION, valueFrom: {fieldRef: {fieldPath: "metadata.labels['pod-template-hash']"}}}
          readinessProbe: {httpGet: {path: /readyz, port: 7980}, periodSeconds: 2, timeoutSeconds: 5}
          livenessProbe: {httpGet: {path: /healthz, port: 7980}, timeoutSeconds: 5}
          resources: {requests: {cpu: 20m, memory: 64Mi}}  # add what your program needs
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: key, mountPath: /etc/highlander}
      volumes:
        - {name: key, secret: {secretName: embedded, defaultMode: 0440}}
