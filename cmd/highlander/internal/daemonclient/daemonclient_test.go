package daemonclient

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
		"pm2 start app.js --no-daemon":                "pm2",
		"npx pm2 start app.js":                        "pm2",

		"pm2-runtime start app.js":             "",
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
		WarnOfWorker(slog.New(slog.NewTextHandler(&output, nil)), strings.Fields(command))

		_, got, _ := strings.Cut(strings.TrimSpace(output.String()), " program=")
		if got != program || strings.Contains(output.String(), "secret") {
			t.Errorf("%s: the log is %q, want a warning for %q", command, output.String(), program)
		}
	}
}

func TestJobThatRunsInAContainerGetsAWarningUnlessItHasARemedy(t *testing.T) {
	for line, want := range map[string]bool{
		"docker exec app ./report":                                       true,
		"cd /srv&&/usr/bin/docker compose run --rm app report >log 2>&1": true,
		"docker exec db pg_dump shop | gzip >dump":                       true,
		"timeout -k 5 1h docker exec app report":                         true,
		"nice -n 10 flock -n /run/lock/report podman run app":            true,
		"if true; then docker exec app report; fi":                       true,
		"docker exec app report --init --timeout 5":                      true,
		"docker run --init app a; docker run app b":                      true,
		"docker exec app report && timeout 5 curl example.com":           true,
		"bash -lc 'docker exec app report'":                              true,
		`flock -n /run/lock/report -c "docker exec app report"`:          true,
		"nohup docker exec app report":                                   true,
		"docker run --rm postgres pg_dump -d shop":                       true,
		"docker run --rm app -d shop":                                    true,
		"docker run --name a-d app report":                               true,

		"docker run -u $(id -u) -v $(pwd):/w --init app report":   false,
		"docker exec $(docker ps -qf name=app) timeout 50 report": false,
		"docker run --init=true app report":                       false,
		"docker run --name web -dit nginx":                        false,
		"docker exec -d app report":                               false,
		"docker run -d --name web nginx":                          false,
		"./report # was; docker exec app report":                  false,
		"docker run --rm --init app report":                       false,
		"docker exec app /usr/bin/timeout 1h report":              false,
		"docker exec app sh -c 'cd /srv && timeout 1h report'":    false,
		"docker system prune -f":                                  false,
		"docker compose up -d":                                    false,
		"systemctl restart nginx":                                 false,
		`echo "done; docker run app"`:                             false,
		"":                                                        false,
	} {
		if got := OutlivesStop([]string{"/bin/sh", "-c", line}); got != want {
			t.Errorf("%s: got %v, want %v", line, got, want)
		}
	}
}

func TestWarningAboutPM2NamesItsRuntime(t *testing.T) {
	var log strings.Builder
	WarnOfWorker(slog.New(slog.NewTextHandler(&log, nil)), []string{"pm2", "start", "app.js"})
	if !strings.Contains(log.String(), "pm2-runtime with a PM2_HOME of its own") {
		t.Errorf("the warning is %q", log.String())
	}
}

func TestWorkerThatDetachesIsRefused(t *testing.T) {
	for command, want := range map[string]bool{
		"systemctl start app":               true,
		"sudo systemctl --user restart app": true,
		"docker run -d app":                 true,
		"docker run -dit app":               true,
		"docker run -dp 80:80 app":          true,
		"docker run --rm --name app -e KEY=secret -p 80:80 --detach app": true,
		"podman run --network=host -v /a:/a --detach=true app":           true,
		"docker exec -u app -d app worker":                               true,
		"docker compose up -d":                                           true,
		"docker compose -f prod.yaml up web --detach":                    true,
		"docker compose up --wait":                                       true,
		"docker compose restart":                                         true,
		"docker start app":                                               true,
		"npx pm2 start app.js":                                           true,

		"systemctl start --wait app":                         false,
		"systemctl --wait start app":                         false,
		"docker run --rm app -d":                             false,
		"docker run -it app -d":                              false,
		"docker run --rm --network=host app --detach":        false,
		"docker run -p80:80 app -d":                          false,
		"docker run --name app postgres postgres -d 2":       false,
		"docker run --detach=false --detach-keys ctrl-x app": false,
		"docker exec app worker -d":                          false,
		"docker compose run --no-deps -T app -d":             false,
		"docker compose up":                                  false,
		"docker start -a app":                                false,
		"podman start --attach app":                          false,
		"docker events":                                      false,
		"pm2 start app.js --no-daemon":                       false,
		"pm2-runtime start app.js":                           false,
		"env PM2_HOME=/run/app pm2-runtime start app.js":     false,
		"./worker start -d":                                  false,
	} {
		err := CheckWorker(strings.Fields(command))
		if (err != nil) != want || err != nil && strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v, want a refusal: %v", command, err, want)
		}
	}
}
