// Command bench measures highlander, and what its users would take instead, on this
// machine. It prints Markdown.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"highlander/internal/fleet"
)

const (
	roundLimit  = 2 * time.Minute
	figureLimit = 7 * time.Minute
	enough      = 30 * time.Second // after which a measurement ends with fewer rounds, but not less than five
)

func main() {
	fleet.Main(openServer, peers)
	natsMain()
	largeMain()
	setMain()
	rounds := flag.Int("rounds", 30, "how often each measurement is made, if it is fast")
	only := flag.String("only", "", "measure only these, with commas between: "+strings.Join(names(), ", "))
	baseline := flag.String("baseline", "", "path of another highlander `program`, such as an older release, to measure in turns with this one")
	flag.Parse()
	if flag.NArg() > 0 {
		flag.Usage()
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	b := &bench{out: os.Stdout, rounds: max(1, *rounds), baseline: *baseline}
	if *only != "" {
		b.only = strings.Split(*only, ",")
	}
	if err := b.run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// bench makes measurements, one after the other.
type bench struct {
	out        io.Writer
	rounds     int
	only       []string // names; empty: all
	highlander string   // the program
	baseline   string   // another program to compare it with; may be empty
}

// names are the words that -only takes.
func names() (names []string) {
	for _, c := range clusters() {
		for _, m := range c.measurements {
			names = append(names, m.selectors(c.name)...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// selects reports whether a row of a cluster is to be measured.
func (b *bench) selects(cluster string, m measurement) bool {
	if len(b.only) == 0 {
		return !m.onRequest
	}
	return slices.ContainsFunc(m.selectors(cluster), func(name string) bool { return slices.Contains(b.only, name) })
}

// run makes what was selected. A cluster that cannot be measured does not hide others.
func (b *bench) run(ctx context.Context) error {
	for _, name := range b.only {
		if !slices.Contains(names(), name) {
			return fmt.Errorf("-only %q: %s are allowed", name, strings.Join(names(), ", "))
		}
	}
	if b.baseline != "" {
		if _, err := exec.LookPath(b.baseline); err != nil {
			return fmt.Errorf("-baseline: %w", err)
		}
	}
	selected := clusters()
	needsCommand := false
	for i, c := range selected {
		selected[i].measurements = slices.DeleteFunc(c.measurements, func(m measurement) bool { return !b.selects(c.name, m) })
		needsCommand = needsCommand || slices.ContainsFunc(selected[i].measurements, measurement.runsCommand)
	}

	dir, err := os.MkdirTemp("", "highlander-bench-*")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	b.highlander = filepath.Join(dir, "highlander")
	if needsCommand {
		build := exec.CommandContext(ctx, "go", "build", "-trimpath", "-ldflags", "-s -w", "-o", b.highlander, "highlander/cmd/highlander")
		build.Env = append(os.Environ(), "CGO_ENABLED=0") // as make dist builds it
		if out, err := build.CombinedOutput(); err != nil {
			return fmt.Errorf("go build highlander/cmd/highlander: %w\n%s", err, out)
		}
	}
	fmt.Fprintln(b.out, machine())
	var failed []error
	for _, c := range selected {
		if len(c.measurements) == 0 {
			continue
		}
		if err := b.measure(ctx, c); err != nil {
			failed = append(failed, fmt.Errorf("%s: %w", c.name, err))
		}
		if ctx.Err() != nil {
			return errors.New("stopped by a signal")
		}
	}
	return errors.Join(failed...)
}

// measure prints each row when it is there. It stops at a row that fails, unless that had a server
// of its own.
func (b *bench) measure(ctx context.Context, c cluster) (err error) {
	var s *server // shared by the rows that have no server of their own
	if slices.ContainsFunc(c.measurements, measurement.sharesServer) {
		if s, err = c.start(); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, s.close()) }()
	}
	fmt.Fprintf(b.out, "\n| %s | median | slowest | rounds |\n| --- | --- | --- | --- |\n", c.title)
	var failed []error
	for _, m := range c.measurements {
		fmt.Fprintf(os.Stderr, "measuring %s/%s: %s\n", c.name, m.name, m.title)
		switch {
		case m.figure != nil:
			err = b.printFigure(ctx, c, m, s)
		case m.alone != nil:
			m.figure = func(ctx context.Context, _ *server) (string, error) { return m.alone(ctx) }
			err = b.printFigure(ctx, c, m, nil)
		case m.ofProgram != nil:
			err = b.printFigureOfPrograms(ctx, c, m, s)
		case m.burst != nil:
			err = b.printBurst(ctx, m, s)
		case m.set != nil:
			err = b.printSet(ctx, c, m)
		default:
			err = b.printTimes(ctx, c, m, s.url)
		}
		if err != nil {
			failed = append(failed, fmt.Errorf("%s: %w", m.name, err))
			if m.sharesServer() || ctx.Err() != nil {
				break
			}
		}
	}
	return errors.Join(failed...)
}

func (b *bench) printRow(title, cells string) error {
	_, err := fmt.Fprintf(b.out, "| %s | %s |\n", title, cells)
	return err
}

// printFigure prints a row that is measured once.
func (b *bench) printFigure(ctx context.Context, c cluster, m measurement, s *server) (err error) {
	if m.ownServer {
		if s, err = c.start(); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, s.close()) }()
	}
	ctx, cancel := context.WithTimeout(ctx, figureLimit)
	defer cancel()
	text, err := m.figure(ctx, s)
	if err != nil {
		return err
	}
	return b.printRow(m.title, text+" | |")
}

// printFigureOfPrograms prints a figure of the highlander program, and a second one for the baseline.
func (b *bench) printFigureOfPrograms(ctx context.Context, c cluster, m measurement, s *server) error {
	program := b.highlander
	m.figure = func(ctx context.Context, s *server) (string, error) { return m.ofProgram(ctx, s, program) }
	if err := b.printFigure(ctx, c, m, s); err != nil || b.baseline == "" {
		return err
	}
	program, m.title = b.baseline, "the same with the baseline"
	return b.printFigure(ctx, c, m, s)
}

// printTimes prints a row that is measured in rounds, and a second one for the baseline. The two
// programs take turns, so that a change in the load of the machine affects both.
func (b *bench) printTimes(ctx context.Context, c cluster, m measurement, url string) error {
	programs, titles := []string{b.highlander}, []string{m.title, "the same with the baseline"}
	if m.who == command && b.baseline != "" && !c.noBaseline {
		programs = append(programs, b.baseline)
	}
	times := make([][]time.Duration, len(programs))
	deadline := time.Now().Add(enough * time.Duration(len(programs)))
	for round := 1; round <= b.rounds && (round <= 5 || time.Now().Before(deadline)); round++ {
		for i, program := range programs {
			took, cost, err := once(ctx, m, program, url)
			if err != nil {
				return fmt.Errorf("round %d: %w", round, err)
			}
			if cost != "" {
				return b.printRow(m.title, cost+" | |")
			}
			times[i] = append(times[i], took)
		}
	}
	for i := range programs {
		if err := b.printRow(titles[i], summary(times[i], fleet.Format)); err != nil {
			return err
		}
	}
	return nil
}

func summary[T ~int64](values []T, format func(T) string) string {
	slices.Sort(values)
	n := len(values)
	return fmt.Sprintf("%s | %s | %d", format(values[n/2]), format(values[n-1]), n)
}

// commandLine returns the command line of a node that is highlander run. Its shells print the events
// that a node would print, and the command ends with its input. It counts as running when this
// process has read its first line.
func commandLine(program, url, id string, checked bool) []string {
	if url == "" {
		url = "gossip://?label=" + id
	}
	os.Setenv("HIGHLANDER_CLUSTER", url) // there may be a password in it: others see arguments
	tell := func(event string) string {
		return fmt.Sprintf(`echo '{"event": %q, "id": %q}'`, event, id)
	}
	child := tell(fleet.Started) + "; cat >/dev/null; " + tell(fleet.Stopped)
	var flags []string
	if checked { // highlander exits if it has to stop a command that has read from a pipe
		child, flags = tell(fleet.Started)+"; exec sleep 3600", healthFlags(id)
	}
	shell := []string{"sh", "-c", tell(fleet.Ready) + `; exec "$@"`, "sh"} // exec, so that kill -9 hits highlander and not the shell
	return slices.Concat(shell, []string{program, "run", "--id", id, "--log-level", "error"}, flags, []string{"--", "sh", "-c", child})
}

// once makes a round with a fleet and ids of its own: the leases of the round before may last.
func once(ctx context.Context, m measurement, program, url string) (took time.Duration, cost string, err error) {
	ctx, cancel := context.WithTimeout(ctx, roundLimit)
	defer cancel()
	ids := newIDs(m.ids)
	setup := fleet.Setup{URL: url, Peer: m.who}
	if m.apart {
		setup.URL = apartPrefix + url
	}
	if m.runsCommand() {
		setup.Command = commandLine(program, url, ids[0], m.failsCheck())
	}
	f := fleet.New(setup)
	defer f.Close()
	took, err = m.round(ctx, f, ids)
	if err == nil && m.rest > 0 && m.do == nil && !m.failsCheck() {
		cost, err = idle(ctx, f)
	}
	return took, cost, err
}

// machine describes where the figures come from.
func machine() string {
	cpu, _ := os.ReadFile("/proc/cpuinfo")
	_, model, _ := strings.Cut(string(cpu), "model name\t: ")
	model, _, _ = strings.Cut(model, "\n")
	load, _ := os.ReadFile("/proc/loadavg")
	return fmt.Sprintf("%d cores (%s), %s, %s, load average %.4s before.", runtime.NumCPU(), model, runtime.GOOS, runtime.Version(), load)
}
