//go:build unix

package main

import (
	"strings"
	"testing"

	"highlander/cmd/highlander/internal/cli"
)

func TestMistakesInElectAndServiceAreUsageErrors(t *testing.T) {
	t.Setenv("KUBECONFIG", writeFile(t, "kubeconfig", "", 0o600))
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	t.Setenv(clusterEnv, alone)
	for _, test := range []struct{ args, podIP, want string }{
		{"elect --http 4040", "", "--id is missing"},
		{"elect --id web", "", "--http is missing"},
		{"elect --id --http=4040 --http 4040", "", "--id has no value"},
		{"elect --id web --http 4040 -- app", "", "takes no command"},
		{"elect --id web --http 4040 --restart no", "", "unknown flag"},
		{"elect --id web --http 4040 --health-interval 1s", "", "no effect"},
		{"elect --id web --service=", "10.1.0.1", "the name of a Service"},
		{"elect --id web --service jobs/web", "10.1.0.1", "the name of a Service"},
		{"elect --id web --service web", "", "POD_IP is not set"},
		{"run --id web --service web true", "127.0.0.1", "not the address of a pod"},
		{"run --id web --service web true", "10.1.0.1,$(POD_IP)", "not the address of a pod"},
		{"run --id web --service web true", "10.1.0.1", "no service account token"},
		{"run --id web --stop-exit-code 256 true", "", "0 to 255"},
	} {
		t.Setenv("POD_IP", test.podIP)
		var stdout, stderr strings.Builder
		code := execute(strings.Fields(test.args), &stdout, &stderr)
		if said := stderr.String(); code != cli.ExitUsage || !strings.Contains(said, test.want) || strings.Count(said, "\n") != 1 {
			t.Errorf("%s: exit code %d, %q", test.args, code, said)
		}
	}
}

func TestMisplacedURLShowsNoPassword(t *testing.T) {
	for _, url := range []string{
		"redis://:s3cret@db.invalid",
		"postgres://jobs:a@b/\"s3cret@db.invalid/jobs",
		"redis://db.invalid?password=s3cret&prefix=jobs",
		"host=db.invalid password=s3cret",
		"host=db.invalid password = 'two s3cret'",
		"app:two s3cret@tcp(db.invalid)/jobs",
		"nats://s3cret@db.invalid",
	} {
		for _, args := range [][]string{
			{url},
			{"status", url},
			{"run", "--id", "a", url, "--", "true"},
			{"run", "--id", "a", "-cluster=" + url, "--", "true"},
			{"run", "--id", "a", "--shutdown", "--cluster=" + url, "--", "true"},
		} {
			var stdout, stderr strings.Builder
			code := execute(args, &stdout, &stderr)
			if line := stderr.String(); code != cli.ExitUsage || strings.Contains(line, "s3cret") || !strings.Contains(line, "db.invalid") {
				t.Errorf("%q: exit code %d and %q; want code 2 and the host, without the password", args, code, line)
			}
		}
	}
}
