apiVersion: v1
kind: Service
metadata:
  name: embedded
spec:
  clusterIP: None                 # the name resolves to the addresses of the pods
  publishNotReadyAddresses: true  # a pod becomes ready only after it has found the others
  selector: {app: embedded}
  ports:
    - {name: gossip-tcp, port: 7946, protocol: TCP}
    - {name: gossip-udp, port: 7946, protocol: UDP}
