package main

import (
	"log/slog"
	"strings"
	"testing"
)

func TestCommandThatStartsAUnitOrContainerGetsAWarning(t *testing.T) {
	for command, program := range map[string]string{
		"systemctl start --wait app":                  "systemctl",
		"systemctl --user restart --wait app":         "systemctl",
		"sudo systemctl start --wait app":             "systemctl",
		"/usr/bin/docker run --rm -e KEY=secret app":  "docker",
		"docker --context prod container start -a db": "docker",
		"docker exec app worker":                      "docker",
		"docker compose -f prod.yaml up":              "docker",
		"env -C /srv/app TAG=1 docker-compose up":     "docker-compose",
		"/usr/bin/sudo -n -iu app -- podman run app":  "podman",
		"sudo --user app env A=b podman-compose up":   "podman-compose",

		"docker events --filter event=start":   "",
		"docker compose logs --follow":         "",
		"podman system service":                "",
		"systemctl is-active app":              "",
		"docker":                               "",
		"npm run docker":                       "",
		"/opt/docker/agent run":                "",
		"docker-gen run":                       "",
		"sudo -u docker agent run":             "",
		"sudo agent --executor docker run":     "",
		"env RUNTIME=/usr/bin/docker agent up": "",
		"sudo -u":                              "",
	} {
		var output strings.Builder
		warnOfDaemonClient(slog.New(slog.NewTextHandler(&output, nil)), strings.Fields(command))

		_, got, _ := strings.Cut(strings.TrimSpace(output.String()), " program=")
		if got != program || strings.Contains(output.String(), "secret") {
			t.Errorf("%s: the log is %q, want a warning for %q", command, output.String(), program)
		}
	}
}
