# The worker under client-go's leader election. It uses the account of the shipped worker.
apiVersion: apps/v1
kind: Deployment
metadata: {name: client-go}
spec:
  replicas: 3
  selector: {matchLabels: {app: client-go}}
  template:
    metadata: {labels: {app: client-go}}
    spec:
      serviceAccountName: worker
      securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: worker
          image: registry.example/elector:1
          args: [client-go, /usr/bin/worker]
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
