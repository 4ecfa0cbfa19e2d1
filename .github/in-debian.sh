#!/usr/bin/env bash
# Runs a shell command as root on Debian 12, in a copy of the checkout. It is for GitHub's Ubuntu
# runners, and needs their Docker and conda, and Go.
#
#   .github/in-debian.sh .ci/run
set -euo pipefail
cd "$(dirname "$0")/.."

# .ci/install needs micromamba, which is a single file.
tools=$RUNNER_TEMP/micromamba
"$CONDA/bin/conda" create --quiet --yes --prefix "$tools" --override-channels --channel conda-forge micromamba=2.9.0

options=(
	--privileged    # the tests create namespaces, cgroups and network devices
	--cgroupns host # the top of a container's own cgroups has no controllers for CPU and memory limits
	--init          # orphaned processes must be reaped, or they seem to be still running
	--volume /tmp   # the systemd hosts write to overlays there, which cannot be on Docker's own overlay
	--shm-size 1g
	--volume "$PWD:/checkout:ro"
	--volume "$(go env GOROOT):/usr/local/go:ro"
	--volume "$tools/bin/micromamba:/usr/local/bin/micromamba:ro"
)

# The packages are those that .ci/install expects on a developer's machine. The copy belongs to
# root, because git refuses to work in another user's repository.
docker run --rm --interactive "${options[@]}" debian:12 bash -euo pipefail -s -- "$1" <<'END'
{
	export PATH=/usr/local/go/bin:$PATH
	apt-get -qq update
	DEBIAN_FRONTEND=noninteractive apt-get -qq install --no-install-recommends \
		ca-certificates gcc git libc6-dev netbase procps tzdata
	cp -R /checkout /src
	cd /src
	exec bash -euo pipefail -c "$1"
} </dev/null
END
