package pods

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"highlander/internal/test/suite"
)

// patience limits every wait. It is far above what any step needs, for the sake of busy machines.
const patience = 3 * time.Minute

// cluster is a cluster of cluster.sh.
type cluster struct {
	dir     string
	witness *witness
}

// startCluster starts a cluster, which the script removes when its input ends: at the end of the
// test, or when this process dies.
func startCluster(t *testing.T) *cluster {
	suite.NeedCI(t)
	if out, err := exec.Command("./cluster.sh", "check").CombinedOutput(); err != nil {
		suite.Need(t, "pods", fmt.Errorf("%s (%w)", bytes.TrimSpace(out), err))
	}

	script := exec.Command("./cluster.sh", "hold")
	script.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // it outlives a kill of the test's process group
	var stderr bytes.Buffer
	script.Stderr = &stderr
	stdin, inErr := script.StdinPipe()
	stdout, outErr := script.StdoutPipe()
	must(t, errors.Join(inErr, outErr, script.Start()))
	t.Cleanup(func() {
		if err := errors.Join(stdin.Close(), script.Wait()); err != nil {
			t.Errorf("cluster.sh: %v\n%s", err, &stderr)
		}
	})

	dir, err := bufio.NewReader(stdout).ReadString('\n')
	must(t, err)
	c := &cluster{dir: strings.TrimSpace(dir)}
	c.witness = c.startWitness(t)
	return c
}

// try runs a command in the cluster, and returns its output.
func (c *cluster) try(command ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "./cluster.sh", slices.Concat([]string{"run", c.dir}, command)...)
	cmd.WaitDelay = time.Second
	var stderr bytes.Buffer
	cmd.Stderr = &stderr

	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", strings.Join(command, " "), err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

// namespace is one test's part of the cluster.
type namespace struct {
	*cluster
	t    *testing.T
	name string
}

// newNamespace creates a namespace that admits only pods which meet the Pod Security Standard
// "restricted". If the test fails, it shows the pods' states and logs.
func (c *cluster) newNamespace(t *testing.T, name string) namespace {
	n := namespace{cluster: c, t: t, name: name}
	n.kubectl("create", "namespace", name)
	n.kubectl("label", "namespace", name, "pod-security.kubernetes.io/enforce=restricted")

	t.Cleanup(func() {
		if !t.Failed() {
			return
		}
		for _, command := range []string{
			"get pods --output wide",
			"get events --field-selector type=Warning",
			"logs --selector app --all-containers --prefix --ignore-errors --tail 30",
		} {
			out, err := n.tryKubectl(strings.Fields(command)...)
			t.Logf("kubectl %s: %v\n%s", command, err, out)
		}
	})
	return n
}

func (n namespace) tryKubectl(args ...string) (string, error) {
	return n.try(slices.Concat([]string{"kubectl", "--namespace", n.name}, args)...)
}

func (n namespace) kubectl(args ...string) string {
	n.t.Helper()
	out, err := n.tryKubectl(args...)
	must(n.t, err)
	return out
}

// apply applies one of the shipped examples.
func (n namespace) apply(example string) {
	n.t.Helper()
	n.kubectl("apply", "-k", manifests+example)
}

// setMinReady replaces the minReadySeconds of a Deployment, which a rollout waits for each pod.
func (n namespace) setMinReady(deployment string, seconds int) {
	n.t.Helper()
	n.kubectl("patch", "deployment", deployment, "--patch", fmt.Sprintf(`{"spec": {"minReadySeconds": %d}}`, seconds))
}

// follow runs a block of a guide in the root of the checkout, with this namespace as kubectl's default.
func (n namespace) follow(block string) {
	n.t.Helper()
	const prelude = `namespace=$1; PATH=$2/bin:$PATH; kubectl() { command kubectl --namespace "$namespace" "$@"; }; cd ../../..`
	_, err := n.try("sh", "-ec", prelude+"\n"+block, "sh", n.name, n.dir)
	must(n.t, err)
}

// get returns fields of an object, or of a list of them.
func (n namespace) get(jsonPath string, what ...string) string {
	n.t.Helper()
	return n.kubectl(slices.Concat([]string{"get", "--output", "jsonpath=" + jsonPath}, what)...)
}

// awaitStatus returns a field of a pod's status once it is set. A busy kubelet publishes the status
// seconds after the pod's programs have started.
func (n namespace) awaitStatus(pod, jsonPath string) (value string) {
	n.t.Helper()
	if !poll(func() bool {
		value = n.get(jsonPath, "pod", pod)
		return value != ""
	}) {
		n.t.Fatalf("%s has no %s", pod, jsonPath)
	}
	return value
}

// addressOf returns the IP address of a pod.
func (n namespace) addressOf(pod string) string {
	n.t.Helper()
	return n.awaitStatus(pod, "{.status.podIP}")
}

// poll calls done until it returns true, and reports whether it did in time.
func poll(done func() bool) bool {
	for deadline := time.Now().Add(patience); !done(); time.Sleep(time.Second) {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}

// await repeats a kubectl command until its output has a text.
func (n namespace) await(text string, args ...string) {
	n.t.Helper()
	var out string
	var err error
	if !poll(func() bool {
		out, err = n.tryKubectl(args...)
		return strings.Contains(out, text)
	}) {
		n.t.Fatalf("kubectl %s never printed %q: %v\n%s", strings.Join(args, " "), text, err, out)
	}
}

// awaitRestart waits until a container runs again, and returns when it started, in whole seconds.
func (n namespace) awaitRestart(pod, container string) time.Time {
	n.t.Helper()
	fields := fmt.Sprintf(`{range .status['containerStatuses','initContainerStatuses'][?(@.name=="%s")]}{.restartCount} {.state.running.startedAt}{end}`, container)
	var restarts, startedAt string
	if !poll(func() bool {
		restarts, startedAt, _ = strings.Cut(strings.TrimSpace(n.get(fields, "pod", pod)), " ")
		return restarts != "0" && startedAt != ""
	}) {
		n.t.Fatalf("the container %s of %s was not restarted", container, pod)
	}

	started, err := time.Parse(time.RFC3339, startedAt)
	must(n.t, err)
	return started
}

// awaitRollout waits until all replicas of a Deployment are up to date and ready.
func (n namespace) awaitRollout(deployment string) {
	n.t.Helper()
	n.kubectl("rollout", "status", "deployment/"+deployment)
}

// release starts the rollout of a new revision, with more variables such as "FAILS=1" in its environment.
func (n namespace) release(deployment string, env ...string) {
	n.t.Helper()
	n.kubectl(slices.Concat([]string{"set", "env", "deployment/" + deployment, "RELEASE=" + rand.Text()}, env)...)
}

// rollOut replaces the pods of a Deployment by a release, and waits until the old ones are gone.
// It returns their names.
func (n namespace) rollOut(deployment string, env ...string) (old []string) {
	n.t.Helper()
	old = n.podsOf(deployment)
	n.release(deployment, env...)
	n.awaitRollout(deployment)
	n.kubectl(slices.Concat([]string{"wait", "pods", "--for", "delete", "--timeout", patience.String()}, old)...)
	return old
}

// kill sends SIGKILL to the first process of a pod's container, which ends all others. The kubelet
// restarts a container at once only the first time; then it backs off, from 10 s up.
func (n namespace) kill(pod, container string) {
	n.t.Helper()
	id := n.awaitStatus(pod, fmt.Sprintf(`{.status['containerStatuses','initContainerStatuses'][?(@.name=="%s")].containerID}`, container))
	_, err := n.try("ctr", "tasks", "kill", "--signal", "SIGKILL", strings.TrimPrefix(id, "containerd://"))
	must(n.t, err)
}
