# A migration that succeeds before each replica starts, and never runs twice at once.
resources: [../rbac, deployment.yaml, budget.yaml]

# An account of its own, so that deleting another example leaves this one its rights.
patches:
  - target: {name: highlander}
    patch: "- {op: replace, path: /metadata/name, value: shop}"
