apiVersion: v1
kind: Service
metadata:
  name: gateway
spec:
  # No selector: the holder publishes its own address.
  ports:
    - {name: http, port: 80, targetPort: 8080}
