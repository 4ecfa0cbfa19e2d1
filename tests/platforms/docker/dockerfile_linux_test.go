package docker

import (
	"fmt"
	"strings"
	"testing"

	"highlander/internal/test/manual"
)

// No image can be pulled, so these tests import stand-ins for the Dockerfile's base image.

// buildCommand returns the command at the top of the Dockerfile, and the image and version that it names.
func buildCommand(t *testing.T) (command, image, version string) {
	_, rest, _ := strings.Cut(readFile(t, manual.Root(t), "Dockerfile"), "#   ")
	command, _, _ = strings.Cut(rest, "\n")
	if _, err := fmt.Sscanf(command, "docker build --tag %s --build-arg VERSION=%s .", &image, &version); err != nil {
		t.Fatalf("the Dockerfile begins with the command %q: %v", command, err)
	}
	return "cd " + manual.Root(t) + "\n" + command, image, version
}

// importBaseImage imports the host's directory "golang", with BusyBox, under the name of the Dockerfile's base image.
func importBaseImage(h host) {
	h.run(`tar -C golang -xf ../tools/busybox.tar
install -D /etc/ssl/certs/ca-certificates.crt golang/etc/ssl/certs/ca-certificates.crt
name=$(grep -o 'docker.io/library/golang:[^ ]*' ` + manual.Root(h.t) + `/Dockerfile)
tar -C golang -c . | docker import --change 'ENV PATH=/go/bin:/bin GOPROXY=file:///proxy GOCACHE=/cache GOPATH=/gopath' - "$name"`)
}

// collectToolchain is a script that copies this machine's Go into $golang, with a module proxy that serves the
// workspace's dependencies. To save time, it also copies the command's compiled packages from the build cache.
const collectToolchain = `export CGO_ENABLED=0 GOFLAGS=-trimpath
mkdir -p "$golang/proxy" "$golang/cache"
cp -RL "$(go env GOROOT)" "$golang/go"
packages=$(go list -deps -export -f '{{.Export}}' ./cmd/highlander)
archives=$(go list -m -f '{{if and .Dir (not .Main)}}{{.GoMod}}{{end}}' all | sed 's/mod$/zip/')

cd "$(go env GOMODCACHE)/cache/download"
{ find . -name '*.mod'; realpath --relative-to . $archives; } | xargs cp --parents --target-directory "$golang/proxy"

cd "$(go env GOCACHE)"
actions=$(basename --suffix -d $packages | grep -rlF --file - --include '*-a' .)
cp --parents --target-directory "$golang/cache" $actions $(realpath --relative-to . $packages)`

func TestDockerfileBuildsWithoutBuildKit(t *testing.T) {
	h := startHosts(t, 1)[0]
	shell(t, manual.Root(t), "golang="+h.dir+"/h1/golang\n"+collectToolchain)
	importBaseImage(h)

	build, image, version := buildCommand(t)
	h.run("export DOCKER_BUILDKIT=0\n" + build)
	if got := h.run("docker run --rm " + image + " --version"); !strings.Contains(got, version) {
		t.Errorf("the image's version is %q, want %s", got, version)
	}
	h.run("docker run --rm " + image + " run --id hello --cluster gossip:// -- highlander --version")
}

// The build stage must run on the engine's platform, and compile for the target's.
func TestDockerfileCrossCompilesWithBuildKit(t *testing.T) {
	h := startHosts(t, 1)[0]

	// To avoid a second compilation, replace the go command with a script that only writes the target's
	// architecture.
	h.write("golang/go/bin/go", "#!/bin/sh\necho \"$GOARCH\" >/highlander\n")
	h.run("chmod +x golang/go/bin/go")
	importBaseImage(h)

	build, image, _ := buildCommand(t)
	h.run("export DOCKER_BUILDKIT=1\n" + build + " --platform linux/s390x")
	got := h.run(`docker inspect --format '{{.Architecture}}' ` + image + `
docker cp "$(docker create ` + image + `):/usr/bin/highlander" - | tar -xO`)
	if got != "s390x\ns390x" {
		t.Errorf("the architectures of the image and its program are %q, want s390x for both", got)
	}
}
