# A crontab whose jobs run on one of two replicas.
resources: [../rbac, deployment.yaml, budget.yaml]

# An account of its own, so that deleting another example leaves this one its rights.
patches:
  - target: {name: highlander}
    patch: "- {op: replace, path: /metadata/name, value: cron}"

configMapGenerator:
  - name: crontab
    files: [crontab]
    options: {disableNameSuffixHash: true}  # the pods reload an edit, without a rollout
