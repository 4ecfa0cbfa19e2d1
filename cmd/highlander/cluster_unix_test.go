//go:build unix

package main

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"highlander/cmd/highlander/internal/cli/target"
)

func kubeconfigFor(t *testing.T, addr, ca string) string {
	t.Helper()
	return writeFile(t, "kubeconfig", fmt.Sprintf(`{apiVersion: v1, kind: Config, current-context: here, contexts: [{name: here, context: {cluster: here}}],
		clusters: [{name: here, cluster: {server: "https://%s", certificate-authority: %q}}]}`, addr, ca), 0o600)
}

// busyAddr returns an address at which somebody listens already.
func busyAddr(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l.Addr().String()
}

// selectingURLs returns URLs in which NAME selects the cluster. None is connected to.
func selectingURLs(t *testing.T) []string {
	addr, kubeconfig := busyAddr(t), kubeconfigFor(t, busyAddr(t), "")
	return []string{
		"gossip://" + addr + "?label=NAME", "gossip://" + addr + "?join=NAME",
		"redis://" + addr + "?prefix=NAME", "redis+sentinel://" + addr + "/NAME",
		"etcd://" + addr + "/NAME", "etcd://" + addr + "?prefix=NAME",
		"nats://" + addr + "/NAME",
		"postgres://" + addr + "/NAME", "postgres://" + addr + "/db?schema=NAME",
		"mysql://" + addr + "/NAME", "mysql://" + addr + "/db?table=NAME", "app@tcp(" + addr + ")/NAME",
		"kubernetes://ns?kubeconfig=" + kubeconfig + "&prefix=NAME",
	}
}

// acceptedURL returns the URL that the command would use, or its error.
func acceptedURL(url string) (string, error) {
	c, err := target.Parse("--cluster", url, quietLog)
	if err != nil {
		return "", err
	}
	c.Close()
	return c.URL(), nil
}

func TestSlipsAreRefusedOnEveryScheme(t *testing.T) {
	t.Parallel()
	for _, form := range selectingURLs(t) {
		slips := map[string]string{
			"jobs;ttl=62s": "ttl=", "jobs,ttl=62s": "ttl=", "$APP": "not expanded", "jobs-${ENV}": "not expanded", `"jobs"`: "quote",
			"jobs&amp;ttl=62s": "ttl=", "jobs&ttl=62s": "ttl=", "jo\u200bbs": "invisible",
		}
		if strings.Contains(form, "?") {
			delete(slips, "jobs&ttl=62s")
			slips["jobs?ttl=62s"], slips["jobs&amp;ttl=62s"], slips[""] = "ttl=", "&amp;", "no value"
		}
		for name, cause := range slips {
			url := strings.Replace(form, "NAME", name, 1)
			if _, err := acceptedURL(url); err == nil || !strings.Contains(err.Error(), cause) {
				t.Errorf("%s: %v, want %s", url, err, cause)
			}
		}
	}
}

// Each would lose its last parameter, or select another database.
func TestSlipsAmongTheParametersOfDriversAreRefused(t *testing.T) {
	t.Parallel()
	host, port, _ := strings.Cut(busyAddr(t), ":")
	for _, form := range []string{
		"redis://ADDR?client_name=app?prefix=jobs", "redis://ADDR?db=", "etcd://ADDR/apps//jobs",
		"postgres://ADDR/db?application_name=app;schema=jobs", "postgres://ADDR/db?password=s3cret?schema=jobs",
		"postgres://ADDR/db?schema=jobs # production", "mysql://ADDR/db?encoding=utf8?table=jobs",
		"KEYWORDS password= schema=jobs", "KEYWORDS schema=$APP", "KEYWORDS user=app;pwd=s3cret", "KEYWORDS ttl=5s,password=s3cret",
	} {
		url := strings.NewReplacer("ADDR", host+":"+port, "KEYWORDS", "host="+host+" port="+port).Replace(form)
		if _, err := acceptedURL(url); err == nil || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%s: %v", url, err)
		}
	}
}

func TestURLsMayBeQuotedAndInUpperCase(t *testing.T) {
	t.Parallel()
	for _, form := range selectingURLs(t) {
		clean := strings.Replace(form, "NAME", "jobs", 1)
		typed := clean
		if scheme, rest, ok := strings.Cut(clean, "://"); ok {
			typed = strings.ToUpper(scheme) + "://" + rest
		}
		if got, err := acceptedURL("\ufeff\"" + typed + "\"\r\n"); got != clean || err != nil {
			t.Errorf("%s is read as %q, %v", typed, got, err)
		}
	}
}
