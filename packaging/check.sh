#!/usr/bin/env bash
# Checks what "make dist" has built for this machine, without installing it.
set -euo pipefail
cd "$(dirname "$0")/../dist"

fail() { echo "check: $*" >&2; exit 1; }

shasum -a 256 --check --quiet SHA256SUMS
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
deb=$(echo highlander_*_"$(dpkg --print-architecture)".deb)
dpkg-deb --extract "$deb" "$root"

for file in man/man1/highlander{,-run,-clusters}.1.gz bash-completion/completions/highlander \
	zsh/vendor-completions/_highlander fish/vendor_completions.d/highlander.fish; do
	[ -s "$root/usr/share/$file" ] || fail "$deb lacks /usr/share/$file"
done

version=$(dpkg-deb --field "$deb" Version | tr '~' -)
printed=$("$root/usr/bin/highlander" --version)
[[ $printed == *"v${version%-1}"* ]] || fail "$deb has version $version, but its command prints: $printed"
! ldd "$root/usr/bin/highlander" >/dev/null 2>&1 || fail "the command in $deb is not static"

# The command must accept the unit's flags.
start=$(sed -n 's/^ExecStart=//p' "$root/usr/lib/systemd/system/highlander@.service")
printed=$(HIGHLANDER_CLUSTER='gossip://127.0.0.1:0?expect=1' OPTIONS='--log-level error' COMMAND='printenv HIGHLANDER_ID' \
	timeout 60 sh -c "exec $root${start//%i/check}")
[ "$printed" = check ] || fail "the unit's command printed: $printed"

echo "$deb is good"
