# A program that runs on every replica, and asks a sidecar whether it is the leader.
resources: [../rbac, deployment.yaml, budget.yaml]

# An account of its own, so that deleting another example leaves this one its rights.
patches:
  - target: {name: highlander}
    patch: "- {op: replace, path: /metadata/name, value: web}"
