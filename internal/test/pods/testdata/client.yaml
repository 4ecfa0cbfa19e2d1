# Calls the Service "api" by its name.
apiVersion: v1
kind: Pod
metadata: {name: client, labels: {app: client}}
spec:
  securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: client
      image: registry.example/app:1
      command: [client]
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
