apiVersion: apps/v1
kind: Deployment
metadata:
  name: vendor
spec:
  replicas: 3  # one works, two wait
  minReadySeconds: 30  # a release that fails within this time replaces no old pod
  strategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}  # no old pod goes before a new one is ready
  selector: {matchLabels: {app: vendor}}
  template:
    metadata:
      labels: {app: vendor}
      # An emptyDir that is not listed here keeps the cluster autoscaler from removing the machine.
      annotations: {cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: "highlander"}
    spec:
      serviceAccountName: highlander
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      topologySpreadConstraints:
        - {topologyKey: kubernetes.io/hostname, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway,
           labelSelector: {matchLabels: {app: vendor}}, matchLabelKeys: [pod-template-hash]}
      initContainers:
        - name: highlander
          image: registry.example/highlander:1  # your copy of Highlander's image
          args: [copy-to, /highlander]
          resources: {requests: {cpu: 10m, memory: 32Mi}}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: highlander, mountPath: /highlander}
      containers:
        - name: vendor
          image: registry.example/vendor:1  # unchanged
          # After "--", repeat the ENTRYPOINT and CMD of the image, which this command replaces.
          command: [/highlander/highlander, serve, --id, vendor, --revision, $(REVISION), --http, ":7980", --, /usr/bin/worker]
          env:
            - {name: HIGHLANDER_CLUSTER, value: "kubernetes://"}
            - {name: REVISION, valueFrom: {fieldRef: {fieldPath: "metadata.labels['pod-template-hash']"}}}
          readinessProbe: {httpGet: {path: /readyz, port: 7980}, periodSeconds: 2, timeoutSeconds: 5}
          livenessProbe: {httpGet: {path: /healthz, port: 7980}, timeoutSeconds: 5}
          resources: {requests: {cpu: 20m, memory: 64Mi}}  # add what your program needs
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: highlander, mountPath: /highlander, readOnly: true}
      volumes:
        - {name: highlander, emptyDir: {}}
