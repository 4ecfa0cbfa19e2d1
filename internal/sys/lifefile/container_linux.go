package lifefile

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
)

// container says what ends the commands of a node if their guards are killed with it.
type container struct {
	// isInit says that the node is PID 1. The kernel then kills its commands when it dies.
	isInit bool

	// In Kubernetes, slot stands for the pod and the container's name, and instance for one start of
	// that container. Both are empty elsewhere.
	slot, instance string
}

var ownContainer = sync.OnceValue(func() container {
	mounts, _ := os.ReadFile("/proc/self/mountinfo")
	c := containerOf(string(mounts))
	c.isInit = os.Getpid() == 1
	return c
})

// containerOf finds the container in /proc/self/mountinfo. For each start of a container, the kubelet
// mounts a new file as its termination log: pods/UID/containers/NAME/RANDOM.
func containerOf(mountinfo string) container {
	terminationLog := regexp.MustCompile(`(?m)^\d+ \d+ \S+ \S*/([0-9a-f-]{32,36}/containers/[a-z0-9-]+)/([0-9a-f]{8}) `)
	found := terminationLog.FindAllStringSubmatch(mountinfo, -1)
	if len(found) != 1 {
		return container{}
	}
	return container{slot: fileName(found[0][1]), instance: found[0][2]}
}

// replaces reports whether c was started in place of old. The kubelet does that only when all
// processes of old are gone.
func (c container) replaces(old container) bool {
	return c.slot != "" && c.slot == old.slot && c.instance != old.instance
}

// String returns the container as a part of a file name.
func (c container) String() string {
	return strconv.FormatBool(c.isInit) + "-" + c.slot + "-" + c.instance
}

func parseContainer(text string) container {
	parts := strings.Split(text, "-")
	if len(parts) != 3 {
		return container{}
	}
	return container{isInit: parts[0] == "true", slot: parts[1], instance: parts[2]}
}
