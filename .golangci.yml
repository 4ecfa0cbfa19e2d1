version: "2"

run:
  allow-serial-runners: true
  build-tags: [ci] # includes the tests with a browser

linters:
  default: standard

issues:
  # Only lines that changed since 0.11 are reported. Git follows moved files.
  new-from-rev: 23c5222d
  max-issues-per-linter: 0
  max-same-issues: 0
