package publish

import (
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"highlander/internal/test/suite"
)

const userProgram = `package main

import (
	"context"
	"fmt"
	"log"

	"MODULE"
	"MODULE/etcd"
	"MODULE/gossip"
)

func main() {
	if _, err := etcd.New(nil, ""); err == nil {
		log.Fatal("etcd.New took no client for one")
	}
	ctx := context.Background()
	cluster, err := gossip.Join(ctx, gossip.Config{Bind: "127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()
	hello := func(context.Context) error { fmt.Println("there can be only one"); return nil }
	if err := highlander.Run(ctx, cluster, "hello", hello); err != nil {
		log.Fatal(err)
	}
}
`

// An owner publishes a checkout with the commands that publish prints, and
// somebody else gets the modules from a proxy and uses them.
func TestPublishedModulesCanBeUsed(t *testing.T) {
	suite.NeedSoak(t)
	// The path is new each time, as Go keeps what it downloaded once.
	host := fmt.Sprintf("example.com/test%d", time.Now().UnixNano())
	module := host + "/highlander"
	checkout := copyCheckout(t)

	steps, err := publish(checkout, module, "v0.1.0")
	if err != nil {
		t.Fatal(err, steps)
	}
	command(t, checkout, "go", "build", "./...", "./etcd/...")
	command(t, checkout, "go", "vet", "./...", "./etcd/...")

	repository := t.TempDir()
	command(t, repository, "git", "init", "--quiet", "--bare")
	command(t, checkout, "git", "remote", "add", "origin", repository)
	command(t, checkout, "sh", "-ec", steps)

	if out, err := publish(checkout, module, "v0.1.0"); err == nil || !strings.Contains(out, "already") {
		t.Errorf("publishing the same release again: %v, %s", err, out)
	}
	if out, err := publish(checkout, module, "v0.2.0"); err != nil {
		t.Errorf("publishing the next release: %v, %s", err, out)
	}
	command(t, checkout, "go", "build", "./etcd")

	useProxy(t, host, serveTags(t, repository, module))
	user := t.TempDir()
	source := strings.ReplaceAll(userProgram, "MODULE", module)
	if err := os.WriteFile(filepath.Join(user, "main.go"), []byte(source), 0o644); err != nil {
		t.Fatal(err)
	}
	command(t, user, "go", "mod", "init", "user")
	command(t, user, "go", "get", module+"@v0.1.0", module+"/etcd@v0.1.0")
	if out := command(t, user, "go", "run", "-mod=mod", "."); !strings.Contains(out, "there can be only one") {
		t.Errorf("the program printed %q", out)
	}
	// It resolves the command's modules, and says how it would build them.
	command(t, user, "go", "install", "-n", module+"/cmd/highlander@latest")
}

// GitHub starts no workflow for a push of more than three tags.
func TestTheTagOfTheReleaseIsPushedAlone(t *testing.T) {
	checkout := copyCheckout(t)
	steps, err := publish(checkout, "example.com/pear", "v0.1.0")
	if err != nil {
		t.Fatal(err, steps)
	}
	if changed := command(t, checkout, "git", "diff", "--name-only", ".github"); changed != "" {
		t.Errorf("these files depend on the module path:\n%s", changed)
	}

	// The hook writes the tags of each push on one line.
	const hook = "#!/bin/sh\necho $(sed -n 's,.* refs/tags/,,p') >>pushes\n"
	repository := t.TempDir()
	command(t, repository, "git", "init", "--quiet", "--bare")
	suite.Must(t, os.WriteFile(filepath.Join(repository, "hooks", "pre-receive"), []byte(hook), 0o755))
	command(t, checkout, "git", "remote", "add", "origin", repository)
	command(t, checkout, "sh", "-ec", steps)

	first, rest, _ := strings.Cut(readFile(t, filepath.Join(repository, "pushes")), "\n")
	if first != "v0.1.0" || !strings.Contains(rest, "etcd/v0.1.0") {
		t.Errorf("the first push has the tags %q, and the others %q; want the root module's tag alone, then the others", first, rest)
	}
}

func TestOnlyPackagePathsAreRewritten(t *testing.T) {
	checkout := copyCheckout(t)
	const module = "example.com/pear"
	const paths = "MODULE/redis, `MODULE/cmd/highlander@latest`, MODULE/etcd.New and MODULE/store/...\n"
	const others = "the channel highlander/1, the keys highlander/id/..., highlander/store/a and highlander/redis-1, " +
		"the label highlander/key, and the file /etc/highlander/postgres.env\n"
	sample := filepath.Join(checkout, "sample.md")
	if err := os.WriteFile(sample, []byte(strings.ReplaceAll(paths, "MODULE", command(t, checkout, "go", "list", "."))+others), 0o644); err != nil {
		t.Fatal(err)
	}
	commitAll(t, checkout)

	if out, err := publish(checkout, module, "v0.1.0"); err != nil {
		t.Fatal(err, out)
	}
	if got, want := readFile(t, sample), strings.ReplaceAll(paths, "MODULE", module)+others; got != want {
		t.Errorf("the published text is\n%swant\n%s", got, want)
	}
	readme := readFile(t, filepath.Join(checkout, "README.md"))
	if install := "go install " + module + "/cmd/highlander@latest"; !strings.Contains(readme, install) || strings.Contains(readme, "go install ./") {
		t.Errorf("the published README does not say %q, or still installs from a checkout", install)
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestBadInputIsRefused(t *testing.T) {
	checkout := copyCheckout(t)
	if err := os.WriteFile(filepath.Join(checkout, "new.go"), []byte("package highlander\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	for args, want := range map[string]string{
		"example.com/pear":                "usage: ",
		"pear v0.1.0":                     "module path pear: it must start with a host name",
		"https://example.com/pear v0.1.0": "it must start with a host name",
		"example.com/pear/v2 v0.1.0":      "it must have no major version",
		"example.com/pear 1.0":            "version 1.0: v0.x.y and v1.x.y are allowed",
		"example.com/pear v0.1.0":         "the checkout has uncommitted changes",
	} {
		if out, err := publish(checkout, strings.Fields(args)...); err == nil || !strings.Contains(out, want) {
			t.Errorf("publish %s: %v, %s, want %q", args, err, out, want)
		}
	}
}

// publish runs the script, and returns what it prints.
func publish(checkout string, args ...string) (string, error) {
	cmd := exec.Command("sh", append([]string{filepath.Join(checkout, "packaging/publish.sh")}, args...)...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// copyCheckout returns a repository with the files of this one as they are now.
func copyCheckout(t *testing.T) string {
	suite.NeedCI(t)
	root, checkout := filepath.Join("..", "..", ".."), t.TempDir()
	files, err := exec.Command("git", "-C", root, "ls-files").Output()
	if err != nil {
		t.Skip("this is no git checkout, or there is no git: ", err)
	}
	for file := range strings.FieldsSeq(string(files)) {
		text, err := os.ReadFile(filepath.Join(root, file))
		if err != nil {
			t.Fatal(err)
		}
		target := filepath.Join(checkout, file)
		if err := os.MkdirAll(filepath.Dir(target), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(target, text, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	commitAll(t, checkout)
	return checkout
}

func commitAll(t *testing.T, directory string) {
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	for _, who := range []string{"AUTHOR", "COMMITTER"} {
		t.Setenv("GIT_"+who+"_NAME", "owner")
		t.Setenv("GIT_"+who+"_EMAIL", "owner@example.com")
	}
	command(t, directory, "git", "init", "--quiet")
	command(t, directory, "git", "add", "--all", "--force")
	command(t, directory, "git", "commit", "--quiet", "--message", "Start")
}

// serveTags returns a directory that is a module proxy for each tag of the
// repository, made as Go makes a module of a tag.
func serveTags(t *testing.T, repository, module string) string {
	proxy := t.TempDir()
	moduleFiles := strings.Fields(command(t, repository, "git", "ls-tree", "-r", "--name-only", "HEAD"))
	for tag := range strings.FieldsSeq(command(t, repository, "git", "tag")) {
		directory, version := path.Split(tag)
		name := path.Join(module, directory)
		served := filepath.Join(proxy, name, "@v")
		if err := os.MkdirAll(served, 0o755); err != nil {
			t.Fatal(err)
		}
		for file, text := range map[string]string{
			"list":            version,
			version + ".info": fmt.Sprintf(`{"Version": %q}`, version),
			version + ".mod":  command(t, repository, "git", "show", tag+":"+directory+"go.mod"),
		} {
			if err := os.WriteFile(filepath.Join(served, file), []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}

		archive := []string{"archive", "--format=zip", "--prefix=" + name + "@" + version + "/",
			"--output=" + filepath.Join(served, version+".zip"), tag + ":" + directory, "."}
		for _, file := range moduleFiles {
			inner, inside := strings.CutPrefix(path.Dir(file)+"/", directory)
			if inside && path.Base(file) == "go.mod" && inner != "" && inner != "./" {
				archive = append(archive, ":(exclude)"+inner)
			}
		}
		command(t, repository, "git", archive...)
	}
	return proxy
}

// useProxy lets Go find modules below host in a directory, and all others where
// it finds them otherwise.
func useProxy(t *testing.T, host, proxy string) {
	elsewhere := strings.ReplaceAll(command(t, ".", "go", "env", "GOPROXY"), "direct", "off")
	t.Setenv("GOPROXY", "file://"+filepath.ToSlash(proxy)+","+elsewhere)
	t.Setenv("GOSUMDB", "off")
	t.Setenv("GOFLAGS", command(t, ".", "go", "env", "GOFLAGS")+" -modcacherw")
	cache := command(t, ".", "go", "env", "GOMODCACHE")
	t.Cleanup(func() {
		os.RemoveAll(filepath.Join(cache, host))
		os.RemoveAll(filepath.Join(cache, "cache", "download", host))
	})
}

// command returns a command's standard output without its final newline. Standard error is kept apart,
// because the go command reports its downloads there.
func command(t *testing.T, directory, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	var stderr strings.Builder
	cmd.Dir, cmd.Stderr = directory, &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s%s", name, strings.Join(args, " "), err, out, &stderr)
	}
	return strings.TrimSuffix(string(out), "\n")
}
