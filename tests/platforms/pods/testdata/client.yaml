# Calls the Service that has the name of its namespace.
apiVersion: v1
kind: Pod
metadata: {name: client, labels: {app: client}}
spec:
  securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: client
      image: registry.example/app:1
      command: [client, $(SERVICE)]
      env: [{name: SERVICE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}]
      resources: {requests: {cpu: 200m}}  # or a busy node would make its requests time out
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
