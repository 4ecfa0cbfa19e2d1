# A worker in an image that you cannot change. An init container copies highlander into a volume.
resources: [../rbac, deployment.yaml, budget.yaml]

# An account of its own, so that deleting another example leaves this one its rights.
patches:
  - target: {name: highlander}
    patch: "- {op: replace, path: /metadata/name, value: vendor}"
