#!/usr/bin/env bash
# Upgrades each direct requirement of the module in the current directory to the newest release that
# this Go can build. It changes a copy of go.mod, and the go.sum beside that:
#
#	newest.sh /tmp/copy/go.mod
set -euo pipefail
modfile=-modfile=$1
export GOTOOLCHAIN=local GOWORK=off

resolve() { go list "$modfile" -m -f '{{.Version}}' "$1"; }

modules=$(go list "$modfile" -m -f '{{if not (or .Main .Indirect .Replace)}}{{.Path}}{{end}}' all)
for module in $modules; do
	# Only a test imports these, and the NATS server builds only with the versions that it requires itself.
	case $module in github.com/nats-io/nkeys | github.com/nats-io/jwt/v2) continue ;; esac

	version=$(resolve "$module@upgrade")
	until output=$(go get "$modfile" "$module@$version" 2>&1); do
		# Any other error, such as one of the network, must not pass for "there is nothing newer".
		[[ $output == *"requires go >= "* ]] || { echo "$output" >&2; exit 1; }
		echo "$module $version needs a newer Go"
		version=$(resolve "$module@<$version")
	done
done
go mod tidy "$modfile"

# shellcheck disable=SC2086 # a word for each module
go list "$modfile" -m $modules
