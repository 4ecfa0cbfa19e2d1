#!/bin/sh
# Changes the module path of this checkout to one that you own, and prints the git commands
# that publish it. Each release needs it, as the modules of the project require each other:
#
#	packaging/publish.sh example.com/highlander v0.10.0
set -eu
CDPATH='' cd -- "$(dirname -- "$0")/.."
new=${1-} version=${2-}

fail() { echo "publish: $*" >&2; exit 1; }
[ $# = 2 ] || fail "usage: packaging/publish.sh MODULE-PATH VERSION"
echo "$new" | grep -qE '^[a-z0-9-]+(\.[a-z0-9-]+)+(/[A-Za-z0-9._~-]+)*$' || fail "module path $new: it must start with a host name that has a dot, as in example.com/name"
! echo "$new" | grep -qE '/v[0-9]+$' || fail "module path $new: it must have no major version"
echo "$version" | grep -qE '^v[01]\.[0-9]+\.[0-9]+(-[0-9A-Za-z.-]+)?$' || fail "version $version: v0.x.y and v1.x.y are allowed"
[ -z "$(git status --porcelain)" ] || fail "the checkout has uncommitted changes: commit or stash them first, so that git can undo this"

old=$(sed -n 's/^module //p' go.mod)
# Other text may look like a package path, such as a key or a channel on a server. So only the
# directories that have Go files are rewritten.
packages=$(git ls-files '*/*.go' | sed 's,/[^/]*$,,' | sort -u)
export old new version packages
git ls-files -z ':!*.png' | xargs -0 perl -0pi -e '
	BEGIN {
		($old, $new, $version) = @ENV{"old", "new", "version"};
		$package = join "|", map quotemeta, split "\n", $ENV{"packages"};
	}
	s{(?<![\w./-])\Q$old\E/(?=($package)(/\.\.\.|(?![\w/-])))}{$new/}g; # paths of packages and modules
	s{^(\t|import )"\Q$old\E"$}{$1"$new"}gm;                             # imports of the root package
	s{(\bgo get |-replace[ =])\Q$old\E(?=[\s@=])}{$1$new}g;              # commands for the root module
	s{<!-- unpublished -->\n.*?<!-- published\n(.*?)-->\n}{$1}gs;        # what documents say from now on
	if ($ARGV =~ /go\.(mod|work)$/) {
		s{^(module |require |\t|replace )\Q$old\E(?=\s)}{$1$new}gm;
		s{^(replace |\t)\Q$new\E\S*( v\S+)? => \S+\n}{}gm;
		s{^(\t|require )(\Q$new\E\S*) v\S+}{$1$2 $version}gm;
	}
'
git ls-files -z '*.go' | xargs -0 gofmt -w

# The checkout has to build before these versions exist.
tags=
go work edit -replace="$new@$version=." go.work
for module in $(sed -n 's,^	\./,,p' go.work); do
	go mod edit -fmt "$module/go.mod"
	go work edit -replace="$new/$module@$version=./$module" go.work
	tags="$tags $module/$version"
done
! git diff --quiet || fail "the checkout is $new $version already"

# GitHub starts no workflow for a push of more than three tags, so the tag that starts the release
# has a push of its own. It goes first, because the other modules require the root module.
cat <<END
# The checkout is rewritten: see git diff. These commands publish it:
git commit --quiet --all --message 'Publish $new $version'
for tag in $version$tags; do git tag \$tag; done
git push --atomic origin HEAD $version
git push --atomic origin$tags
# Then anybody can: go get $new@$version
END
