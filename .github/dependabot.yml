# The library modules are left out on purpose. They require the oldest clients that work, because
# their requirements raise the versions in users' programs. See "Dependencies" in CONTRIBUTING.md.
version: 2
updates:
  - package-ecosystem: gomod
    directory: /cmd/highlander
    schedule:
      interval: weekly
    allow:
      - dependency-type: all # most clients are indirect requirements of the command
    ignore:
      - dependency-name: "*highlander*" # the modules of this repository
      - dependency-name: k8s.io/kube-openapi # only the commit that client-go requires is sure to compile
    groups:
      command:
        patterns: ["*"]
    commit-message:
      prefix: deps

  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: weekly
    groups:
      actions:
        patterns: ["*"]
    commit-message:
      prefix: ci
