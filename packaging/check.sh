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

for file in man/man1/highlander{,-serve,-run,-cron,-clusters}.1.gz bash-completion/completions/highlander \
	zsh/vendor-completions/_highlander fish/vendor_completions.d/highlander.fish; do
	[ -s "$root/usr/share/$file" ] || fail "$deb lacks /usr/share/$file"
done

# needrestart evaluates its settings as Perl, and stops at an error in any file.
exempt=$(perl -e 'do shift or $@ and die $@; for $unit (@ARGV) { print $unit if grep { $unit =~ $_ && !$nrconf{override_rc}{$_} } keys %{$nrconf{override_rc}} }' \
	"$root/etc/needrestart/conf.d/highlander.conf" highlander{,-cron}@check.service)
[ "$exempt" = highlander-cron@check.service ] || fail "$deb must exempt only crontabs from needrestart, but exempts: $exempt"

version=$(dpkg-deb --field "$deb" Version | tr '~' -)
printed=$("$root/usr/bin/highlander" --version)
[[ $printed == *"v${version%-1}"* ]] || fail "$deb has version $version, but its command prints: $printed"
! ldd "$root/usr/bin/highlander" >/dev/null 2>&1 || fail "the command in $deb is not static"

# setting UNIT KEY prints a setting of the instance "check", with its paths below $root.
setting() {
	sed -n "s/^$2=//p" "$root/usr/lib/systemd/system/$1@.service" |
		sed -e 's/%i/check/g' -e "s|/usr/bin/highlander|$root&|" -e "s|/etc/highlander|$root&|"
}

# The command must accept the unit's flags.
printed=$(HIGHLANDER_CLUSTER='gossip://127.0.0.1:0?expect=1' OPTIONS='--log-level error --restart no' COMMAND='printenv HIGHLANDER_ID' \
	timeout 60 sh -c "exec $(setting highlander ExecStart)")
[ "$printed" = check ] || fail "the unit's command printed: $printed"

# The unit for a crontab must start without jobs, reload, and stop.
await() {
	for _ in {1..600}; do
		! grep -qs "$2" "$1" || return 0
		sleep 0.1
	done
	fail "the unit for a crontab did not write \"$2\": $(cat "$root/log")"
}
[ -s "$root/etc/highlander/example-cron.env" ] || fail "$deb lacks example-cron.env"
crontab=$root/etc/highlander/check.crontab
: >"$crontab"
HIGHLANDER_CLUSTER='gossip://127.0.0.1:0?expect=1' OPTIONS='' sh -c "exec $(setting highlander-cron ExecStart)" 2>"$root/log" &
node=$!
trap 'kill "$node" 2>/dev/null || true; rm -rf "$root"' EXIT
await "$root/log" 'waiting for the lease'

printf '# id: job\n@every 1s %s printenv HIGHLANDER_ID >>%s\n' "$(id -un)" "$root/ran" >"$crontab"
MAINPID=$node sh -c "$(setting highlander-cron ExecReload)"
await "$root/ran" '^check/job$'
kill "$node"
wait "$node" || fail "the unit for a crontab exited with $?: $(cat "$root/log")"

# The image has the package's command, under both of its indexes.
image=$(echo highlander_*_linux_"$(go env GOARCH)".oci.tar)
mkdir -p "$root/image/files"
tar -xf "$image" -C "$root/image"
(
	cd "$root/image"
	blob() { echo "blobs/$(jq -r "$2" "$1" | tr : /)"; }
	for file in blobs/sha256/*; do echo "${file##*/}  $file"; done | shasum -a 256 --check --quiet
	manifest=$(blob index.json '.manifests[0].digest')
	config=$(blob "$manifest" .config.digest)
	[ "$(jq -r '.[0].Config' manifest.json)" = "$config" ] || fail "the two indexes of $image differ"
	[[ $(jq -r .config.User "$config") =~ ^[1-9][0-9]*: ]] || fail "the user of $image is root, or not a number"

	for layer in $(jq -r '.[0].Layers[]' manifest.json); do tar -xzf "$layer" -C files; done
	cmp "files$(jq -r '.config.Entrypoint[0]' "$config")" "$root/usr/bin/highlander"
	grep -q 'BEGIN CERTIFICATE' files/etc/ssl/certs/ca-certificates.crt || fail "$image has no CA certificates"
)

echo "$deb and $image are good"
