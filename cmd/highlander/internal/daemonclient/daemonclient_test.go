package daemonclient

import (
	"strings"
	"testing"
)

func TestWorkerThatIsAUnitOrContainerIsRefused(t *testing.T) {
	const unit, docker, podman = "ExecStart=", "as in: docker run", "as in: podman run"
	for command, remedy := range map[string]string{
		"systemctl start --wait app":                  unit,
		"sudo systemctl --user restart app":           unit,
		"/usr/bin/docker run --rm -e KEY=secret app":  docker,
		"docker run -d app":                           docker,
		"docker run app sh -c worker":                 docker,
		"docker --context prod container start -a db": docker,
		"docker exec app worker":                      docker,
		"docker compose -f prod.yaml up":              docker,
		"env -C /srv/app TAG=1 docker-compose up":     docker,
		"/usr/bin/sudo -n -iu app -- podman run app":  podman,
		"sudo --user app env A=b podman-compose up":   podman,
		"pm2 start app.js --no-daemon":                "pm2-runtime with a PM2_HOME of its own",
		"npx pm2 start app.js":                        "pm2-runtime with a PM2_HOME of its own",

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
		err := CheckWorker("app", strings.Fields(command))
		if (err != nil) != (remedy != "") || err != nil && (!strings.Contains(err.Error(), remedy) || strings.Contains(err.Error(), "secret")) {
			t.Errorf("%s: got %v, want the remedy %q", command, err, remedy)
		}
	}
}

func TestScriptIsRefusedIfItsWorkIsAUnitOrContainer(t *testing.T) {
	for script, want := range map[string]bool{
		"docker run -d app":                    true,
		"docker run --rm app || logger failed": true,
		"nerdctl run app":                      true,
		"docker rm -f app; ./prepare && exec docker run --name app app":     true,
		"cd /srv && docker compose up -d && docker compose logs -f":         true,
		"docker run app 2>&1 | tee log":                                     true,
		"docker run -d app; sleep infinity":                                 true,
		"docker run --name app app; docker rm app; exit 1":                  true,
		"trap 'docker stop app' TERM; docker run app & wait":                true,
		"systemctl start app; while systemctl is-active app; do :; done":    true,
		"until pg_isready; do sleep 1; done; docker run app":                true,
		"if test -e /new; then docker run new; else docker run old; fi":     true,
		"sudo -u app sh -c 'pm2 start app.js' && exec tail -f /var/log/pm2": true,

		"docker run --rm migrate && exec worker":                       false,
		"worker || systemctl start alert":                              false,
		"systemctl start redis; worker":                                false,
		"docker exec db pg_isready && worker | tee log":                false,
		"docker compose up -d db; worker; docker compose down":         false,
		"systemctl start nginx; tail -F access.log | ship":             false,
		"systemctl start docker; docker events":                        false,
		"produce | docker exec -i db psql":                             false,
		"while next; do docker run --rm convert; sleep 5; done":        false,
		"while :; do for a in 1 2; do :; done; docker exec db a; done": false,
		`worker "$(docker exec db cat port)"`:                          false,
		"echo 'docker run app'":                                        false,
		"":                                                             false,
	} {
		if err := CheckWorker("app", []string{"sh", "-ec", script}); (err != nil) != want {
			t.Errorf("%s: got %v, want a refusal: %v", script, err, want)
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

func TestHeldCommandThatDetachesIsRefused(t *testing.T) {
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
		err := CheckHeld("app", strings.Fields(command))
		if (err != nil) != want || err != nil && strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v, want a refusal: %v", command, err, want)
		}
	}
}
