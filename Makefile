# make test    the tests that need only Go
# make lint    gofmt and golangci-lint; make lint PKG=./store/... checks less
# make vet     go vet for Linux, macOS and Windows
# make tidy    go mod tidy in every module
# make bench   the figures of docs/figures.md
#
# .ci/run is the whole check.

SHELL := bash
.SHELLFLAGS := -euo pipefail -c

# Tools are pinned, so that a new check does not break an old commit. They are installed
# outside the modules, which keeps their dependencies away from those who import Highlander.
TOOLS ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/highlander-tools
GOLANGCI_LINT_VERSION := 2.12.2
GOLANGCI_LINT := $(TOOLS)/golangci-lint-$(GOLANGCI_LINT_VERSION)/bin/golangci-lint

# The directories of the modules in go.work.
MODULES = $(patsubst $(CURDIR)%,.%,$(realpath $(shell go list -m -f '{{.Dir}}')))
PKG ?= $(addsuffix /...,$(MODULES))

.PHONY: test lint vet tidy bench

test:
	go test work

lint: $(GOLANGCI_LINT)
	@unformatted=$$(go list -f '{{.Dir}}' $(PKG) | while read -r dir; do gofmt -l "$$dir"/*.go; done); \
	if [ -n "$$unformatted" ]; then printf 'not formatted:\n%s\n' "$$unformatted"; exit 1; fi
	$(GOLANGCI_LINT) run $(PKG)

vet:
	for os in linux darwin windows; do GOOS=$$os go vet $(PKG); done

tidy:
	for module in $(MODULES); do go -C $$module mod tidy; done

bench:
	go run ./bench

$(GOLANGCI_LINT):
	GOBIN=$(@D) go install github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v$(GOLANGCI_LINT_VERSION)
