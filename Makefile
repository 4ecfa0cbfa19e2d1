# make test        the tests that need only Go
# make test-race   with the race detector, and with the long tests
# make test-long   the long tests in which the race detector would see nothing or less
# make compat      of those, the compatibility tests
# make test-pods   of those, the test of the manifests in real pods
# make lint        gofmt and golangci-lint; make lint PKG=./store/... checks less
# make vet         go vet for Linux, macOS and Windows
# make tidy        go mod tidy in every module, and complete go.work.sum
# make check-sums  fail if a go command could add to go.work.sum
# make bench       the figures of docs/figures.md
# make bench-pods  the recovery after a kill in real pods, beside that of client-go
# make dist        archives, packages and images in dist/; takes VERSION, PLATFORMS and MAINTAINER
#
# .ci/run is the whole check.

SHELL := bash
.SHELLFLAGS := -euo pipefail -c

# Tools are pinned, so that a new check does not break an old commit. They are installed
# outside the modules, which keeps their dependencies away from those who import Highlander.
TOOLS ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/highlander-tools
GOLANGCI_LINT_VERSION := 2.12.2
GOLANGCI_LINT := $(TOOLS)/golangci-lint-$(GOLANGCI_LINT_VERSION)/bin/golangci-lint
NFPM_VERSION := 2.48.0
NFPM := $(TOOLS)/nfpm-$(NFPM_VERSION)/bin/nfpm

# The directories of the modules in go.work.
MODULES = $(patsubst $(CURDIR)%,.%,$(realpath $(shell go list -m -f '{{.Dir}}')))
PKG ?= $(addsuffix /...,$(MODULES))

PLATFORMS ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64

# The tests of these packages only run programs that they build, without the race detector.
BLACK_BOX := examples internal/test/compat internal/test/publish internal/test/lab
# This one runs by itself: its cluster would starve the nodes of the lab.
PODS := internal/test/pods
# The simulations of these run fewer seeds under the race detector.
SIMULATED = $(sort $(dir $(shell git grep -lF 'suite.Seeds()' -- '*_test.go')))

.PHONY: test test-race test-long compat test-pods lint vet tidy check-sums bench bench-pods dist

test:
	go test work

test-race:
	HIGHLANDER_TEST_LONG=1 go test -race -timeout 20m \
		$$(go list work | grep -vxF "$$(go list $(addprefix ./,$(BLACK_BOX) $(PODS)))")

# -count=1, because Go's test cache does not notice changes in a program that a test builds.
test-long:
	HIGHLANDER_TEST_LONG=1 go test -count=1 -timeout 20m $(addprefix ./,$(BLACK_BOX) $(SIMULATED))
	HIGHLANDER_TEST_LONG=1 go test -count=1 -timeout 20m ./$(PODS)

compat:
	HIGHLANDER_TEST_LONG=1 go test -count=1 ./internal/test/compat

test-pods:
	HIGHLANDER_TEST_LONG=1 go test -count=1 -timeout 20m -v ./$(PODS)

lint: $(GOLANGCI_LINT)
	@unformatted=$$(go list -f '{{.Dir}}' $(PKG) | while read -r dir; do gofmt -l "$$dir"/*.go; done); \
	if [ -n "$$unformatted" ]; then printf 'not formatted:\n%s\n' "$$unformatted"; exit 1; fi
	$(GOLANGCI_LINT) run $(PKG)

vet:
	for os in linux darwin windows; do GOOS=$$os go vet $(PKG); done

tidy:
	for module in $(MODULES); do go -C $$module mod tidy; done
	go mod download

# In a workspace, "go mod download" and "go list ..." fetch every required module, also those that
# nothing imports, and add the checksums that no go.sum has to go.work.sum. This check downloads
# none of them.
check-sums:
	@before=$$(cksum go.work.sum); \
	modules=$$(go list -m -f '{{if not (or .Main .Replace)}}{{.Path}} {{.Version}}{{end}}' all); \
	missing=$$(comm -23 <(sort <<<"$$modules") <(cut -d' ' -f1,2 go.work.sum $(wildcard $(addsuffix /go.sum,$(MODULES))) | sort)); \
	if [ -n "$$missing" ] || [ "$$before" != "$$(cksum go.work.sum)" ]; then \
		printf 'go.work.sum is incomplete; run make tidy\n%s\n' "$$missing"; exit 1; \
	fi

bench:
	go run ./bench

bench-pods:
	HIGHLANDER_TEST_LONG=1 go test -count=1 -timeout 20m -v ./$(PODS) -run RecoveryTime -kills 15

dist: $(NFPM)
	NFPM=$(NFPM) packaging/dist.sh $(PLATFORMS)

$(GOLANGCI_LINT):
	GOBIN=$(@D) go install github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v$(GOLANGCI_LINT_VERSION)

$(NFPM):
	GOBIN=$(@D) go install github.com/goreleaser/nfpm/v2/cmd/nfpm@v$(NFPM_VERSION)
