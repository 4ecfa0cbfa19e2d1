# Three replicas that form an embedded cluster; one of them runs /usr/bin/worker.
# Set the key and the image before you apply it. See embedded.md.
apiVersion: v1
kind: Secret
metadata:
  name: worker-gossip
stringData:
  # Replace this with the output of: head -c 32 /dev/urandom | base64
  # The placeholder is not a valid key, so no node starts with it.
  key: "<your key>"
---
apiVersion: v1
kind: Service
metadata:
  name: worker-gossip
spec:
  clusterIP: None                 # the name resolves to the addresses of the pods
  publishNotReadyAddresses: true  # a pod becomes ready only after it has found the others
  selector: {app: worker}
  ports:
    - {name: gossip-tcp, port: 7946, protocol: TCP}
    - {name: gossip-udp, port: 7946, protocol: UDP}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: worker
spec:
  replicas: 3
  minReadySeconds: 5  # time for a new pod to copy history and checkpoints
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels: {app: worker}
  template:
    metadata:
      labels: {app: worker}
    spec:
      automountServiceAccountToken: false  # Highlander does not use the API server
      containers:
        - name: worker
          image: registry.example/worker  # with highlander in it
          command: [highlander, run, --id, worker, --priority, newest, --backoff, 30s, --http, "0.0.0.0:7980", --, /usr/bin/worker]
          env:
            - name: HIGHLANDER_CLUSTER
              value: gossip://0.0.0.0:7946?join=worker-gossip&key-file=/etc/highlander/key
          ports:
            - {name: gossip-tcp, containerPort: 7946, protocol: TCP}
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
            - {name: http, containerPort: 7980}
          readinessProbe:
            httpGet: {path: /readyz, port: http}
          livenessProbe:
            httpGet: {path: /healthz, port: http}
          volumeMounts:
            - {name: key, mountPath: /etc/highlander, readOnly: true}
      securityContext:
        fsGroup: 65532  # lets a user other than root read the key
      volumes:
        - name: key
          secret: {secretName: worker-gossip, defaultMode: 0440}
