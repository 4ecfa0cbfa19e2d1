package main

import (
	"fmt"
	"strings"
	"time"
)

const (
	// saturated is the load, in cores, from which a server does not count as settled. A backlog can
	// keep the load level for many seconds.
	saturated = 0.75

	// period is how many samples a load is averaged over: the time between two renewals of a node.
	period = 3
)

// serverMeter adds up the CPU time of a server, across its restarts.
type serverMeter struct {
	server process
	used   map[int]time.Duration // by process id, when it was last read
}

// cpuSample is the CPU time that a server has used until some moment.
type cpuSample struct {
	at   time.Time
	used time.Duration
}

// coresSince returns the mean load between two samples.
func (s cpuSample) coresSince(earlier cpuSample) float64 {
	return (s.used - earlier.used).Seconds() / s.at.Sub(earlier.at).Seconds()
}

// read fails if a process of the server has ended by itself.
func (m *serverMeter) read() (cpuSample, error) {
	for _, pid := range m.server.PIDs() {
		used, err := familyCPUTime(pid)
		if err != nil {
			return cpuSample{}, fmt.Errorf("the server may have crashed: %w", err)
		}
		m.used[pid] = used
	}
	sample := cpuSample{at: time.Now()}
	for _, used := range m.used {
		sample.used += used
	}
	return sample, nil
}

// loadCurve is samples of a server's CPU time, from the beginning of an event.
type loadCurve []cpuSample

func (c loadCurve) last() cpuSample { return c[len(c)-1] }

// recent returns the load in the last period, in cores. The curve must be long enough.
func (c loadCurve) recent() float64 { return c.last().coresSince(c[len(c)-1-period]) }

// isLevel reports whether the load is below a limit, and has stopped falling.
func (c loadCurve) isLevel(limit float64) bool {
	if len(c) <= 2*period {
		return false
	}
	now, before := c.recent(), c[:len(c)-period].recent()
	return now < limit && !isAbove(before, now)
}

// isAbove reports whether a load exceeds an idle load by more than noise, such as a garbage collection.
func isAbove(cores, idle float64) bool { return cores > 1.5*idle+0.05 }

// isBackTo returns a function that reports whether the load has returned to an idle load.
func isBackTo(idle float64) func(loadCurve) bool {
	return func(c loadCurve) bool { return !isAbove(c.recent(), idle) }
}

// describeCalm says how long the server took to return to an idle load for good. It judges whole
// periods, since nodes that have started together also renew together.
func (c loadCurve) describeCalm(idle float64) string {
	if !isBackTo(idle)(c) {
		return fmt.Sprintf("not calm after %.0f s", c.secondsUntil(c.last()))
	}
	calm := len(c) - 1 - period
	for calm > 0 && !isAbove(c[calm-1+period].coresSince(c[calm-1]), idle) {
		calm--
	}
	return fmt.Sprintf("calm after %.0f s", c.secondsUntil(c[calm]))
}

func (c loadCurve) secondsUntil(s cpuSample) float64 { return s.at.Sub(c[0].at).Seconds() }

// describeCost says how much CPU time the server used, and how long it took to return to an idle load.
func (c loadCurve) describeCost(idle float64) string {
	return fmt.Sprintf("the server uses %.1f s of CPU time in %.0f s, and is %s",
		(c.last().used - c[0].used).Seconds(), c.secondsUntil(c.last()), c.describeCalm(idle))
}

// String lists the load between the samples, in percent of a core.
func (c loadCurve) String() string {
	var loads []string
	for i, sample := range c[1:] {
		loads = append(loads, fmt.Sprintf("%.0f", 100*sample.coresSince(c[i])))
	}
	return strings.Join(loads, " ")
}

// socketBytes is the payload that TCP connections have sent and received, by the name of the socket.
type socketBytes map[string]uint64

// since returns the bytes that were transferred after an earlier count, and how many connections
// have been closed, whose bytes are missing.
func (s socketBytes) since(earlier socketBytes) (bytes uint64, closed int) {
	for name, total := range s {
		bytes += total - earlier[name]
	}
	for name := range earlier {
		if _, isOpen := s[name]; !isOpen {
			closed++
		}
	}
	return bytes, closed
}
