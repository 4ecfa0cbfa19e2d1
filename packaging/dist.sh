#!/usr/bin/env bash
# Builds the archives, packages and images for each OS/ARCH in the arguments into dist/.
# Run it through "make dist", which installs nfpm and sets $NFPM.
set -euo pipefail
umask 022
cd "$(dirname "$0")/.."

fail() { echo "dist: $*" >&2; exit 1; }

# The tag of this commit, or else the latest tag with a suffix that sorts after it.
describe() {
	local changed tag
	changed=$(git status --porcelain)
	if [ -z "$changed" ] && git describe --tags --match 'v[0-9]*' --exact-match 2>/dev/null; then
		return
	fi
	tag=$(git describe --tags --match 'v[0-9]*' --abbrev=0 2>/dev/null || echo v0.0.0)
	echo "$tag+$(git rev-list --count HEAD).g$(git rev-parse --short HEAD)${changed:+.dirty}"
}

# build OS/ARCH FILE
build() {
	CGO_ENABLED=0 GOOS=${1%/*} GOARCH=${1#*/} go build -trimpath -o "$2" \
		-ldflags "-s -w -X $(go list .)/internal/base/release.version=$VERSION" ./cmd/highlander
}

export VERSION=${VERSION:-$(describe)}
export MAINTAINER=${MAINTAINER:-Highlander <highlander@example.com>}
[[ $VERSION =~ ^v[0-9]+\.[0-9]+\.[0-9]+([-+][0-9A-Za-z.+-]+)?$ ]] ||
	fail "VERSION=$VERSION: a version such as v1.2.3 or v1.2.3-rc.1 is allowed"
for platform; do
	[[ $platform =~ ^(linux|darwin)/[a-z0-9]+$ ]] || fail "PLATFORMS has $platform: linux/ARCH and darwin/ARCH are allowed"
done

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
rm -rf dist
mkdir -p dist "$work/common/completions"

# The command writes its own man pages and completions, so one build has to run here.
host=$(go env GOHOSTOS)/$(go env GOHOSTARCH)
build "$host" "$work/host"
"$work/host" man "$work/common/man"
gzip -9n "$work"/common/man/*.1
for shell in bash fish zsh; do
	"$work/host" completion "$shell" >"$work/common/completions/highlander.$shell"
done
cp LICENSE "$work/common"
mkdir -p "$work/image/usr/share/doc/highlander"
cp LICENSE "$work/image/usr/share/doc/highlander"

for platform; do
	name=highlander_${VERSION#v}_${platform/\//_}
	export FILES=$work/$name ARCH=${platform#*/}
	cp -R "$work/common" "$FILES"
	if [ "$platform" = "$host" ]; then
		cp "$work/host" "$FILES/highlander"
	else
		build "$platform" "$FILES/highlander"
	fi

	tar -czf "dist/$name.tar.gz" -C "$work" "$name"
	if [[ $platform == linux/* ]]; then
		for format in deb rpm; do
			"$NFPM" package --config packaging/nfpm.yaml --packager "$format" --target dist
		done
		# The tag of an image may have no plus sign.
		go run ./packaging/image -name "localhost/highlander:${VERSION//+/_}" -arch "$ARCH" \
			-o "dist/$name.oci.tar" "$FILES/highlander" "$work/image"
	fi
done

cd dist
# The packages of a pre-release have a tilde in their names. GitHub would change it to a dot, and
# SHA256SUMS would then name files that the release does not have.
for file in *; do
	[[ $file != *~* ]] || mv "$file" "${file//\~/.}"
done
shasum -a 256 highlander* >SHA256SUMS
cat SHA256SUMS
