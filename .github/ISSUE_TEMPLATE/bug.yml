name: Bug report
description: Highlander does not do what its manual says.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: |
        **This report is public. Remove passwords, tokens and keys from all that you paste.** A cluster URL may contain a password, as in `postgres://app:PASSWORD@db/app`.

        Report a vulnerability in private instead, as `SECURITY.md` describes.
  - type: textarea
    id: problem
    attributes:
      label: What happened?
      description: Say what you ran, what you expected, and what happened instead.
    validations:
      required: true
  - type: input
    id: release
    attributes:
      label: Release
      description: The output of `highlander --version`, or the version in your `go.mod`. If the nodes differ, list each release.
    validations:
      required: true
  - type: dropdown
    id: cluster
    attributes:
      label: Kind of cluster
      options:
        - Embedded (gossip)
        - PostgreSQL
        - MySQL or MariaDB
        - Redis or Valkey
        - etcd
        - Kubernetes
        - NATS
        - Another store, or none
    validations:
      required: true
  - type: input
    id: platform
    attributes:
      label: Platform
      description: The operating system, and the server's version and any proxy in front of it.
      placeholder: Debian 12 with systemd, PostgreSQL 15 behind PgBouncer
  - type: textarea
    id: status
    attributes:
      label: Status
      description: The output of `highlander status`, if possible while the problem lasts. It can show your commands and their errors, so check it for secrets.
      render: text
  - type: textarea
    id: log
    attributes:
      label: Log
      description: What the affected nodes logged at that time.
      render: text
