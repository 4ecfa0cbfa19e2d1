apiVersion: apps/v1
kind: Deployment
metadata:
  name: cron
spec:
  replicas: 2
  strategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}  # no old pod goes before a new one is ready
  selector: {matchLabels: {app: cron}}
  template:
    metadata:
      labels: {app: cron}
      # An emptyDir that is not listed here keeps the cluster autoscaler from removing the machine.
      annotations: {cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: "tmp"}
    spec:
      serviceAccountName: highlander
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      topologySpreadConstraints:
        - {topologyKey: kubernetes.io/hostname, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway,
           labelSelector: {matchLabels: {app: cron}}, matchLabelKeys: [pod-template-hash]}
      terminationGracePeriodSeconds: 30  # keep it above --drain (20s) plus --shutdown (5s)
      containers:
        - name: cron
          image: registry.example/app:1  # yours, with highlander, /bin/sh and the jobs' programs in it
          command: [highlander, cron, --id, cron, --file, /etc/highlander/crontab, --priority, newest,
                    # --notify, 'curl -fsS --data-raw "$HIGHLANDER_MESSAGE" https://ntfy.example.com/cron',
                    --http, ":7980"]
          env:
            - {name: HIGHLANDER_CLUSTER, value: "kubernetes://"}
          readinessProbe: {httpGet: {path: /readyz, port: 7980}, periodSeconds: 2, timeoutSeconds: 5}
          livenessProbe: {httpGet: {path: /healthz, port: 7980}, timeoutSeconds: 5}
          resources: {requests: {cpu: 20m, memory: 64Mi}}  # add what your jobs need, and 64Mi for hundreds of lines
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: crontab, mountPath: /etc/highlander}  # with a subPath, edits would not arrive
            - {name: tmp, mountPath: /tmp}
      volumes:
        - {name: crontab, configMap: {name: crontab}}
        - {name: tmp, emptyDir: {}}
