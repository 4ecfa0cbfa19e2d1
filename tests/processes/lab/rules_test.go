//go:build linux

package lab

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"highlander/internal/test/suite"
)

// forge makes a record from a script: a line is an entry of the ledger, or a
// fault, a calm, a stall or a process, with its times in seconds:
//
//	0.5 start n1#a 100 7          an entry: time, what, node, process id, token, note
//	fault 2-4 split n1 | n2 n3    from, until, kind, sides or nodes
//	login 3 n1                    time, node
//	calm 5-8
//	stall 1-2
//	highlander n1 0-9 term=8 killed=8
//	left hl-guard
func forge(t *testing.T, r Record, script string) Record {
	t.Helper()
	r.Shutdown, r.End = time.Second, 100*time.Second
	for text := range strings.Lines(script) {
		text = strings.TrimSpace(text)
		what, rest, _ := strings.Cut(text, " ")
		switch what {
		case "":
		case "fault":
			r.Faults = append(r.Faults, forgeFault(t, len(r.Faults)+1, rest))
		case "login":
			at, node, _ := strings.Cut(rest, " ")
			r.Logins = append(r.Logins, Login{At: forgeTime(t, at), Node: node, Server: "s1"})
		case "calm":
			r.Calms = append(r.Calms, forgeSpan(t, rest))
		case "stall":
			r.Stalls = append(r.Stalls, forgeSpan(t, rest))
		case "highlander":
			r.Processes = append(r.Processes, forgeProcess(t, rest))
		case "left":
			r.Left = append(r.Left, rest)
		default:
			_, entry, _ := strings.Cut(text, " ")
			line, err := parseLine(fmt.Sprintf("%d %s", forgeTime(t, what).Nanoseconds(), entry))
			must(t, err)
			r.Ledger = append(r.Ledger, line)
		}
	}
	return r
}

var must = suite.Must

func forgeTime(t *testing.T, seconds string) time.Duration {
	t.Helper()
	d, err := time.ParseDuration(seconds + "s")
	must(t, err)
	return d
}

func forgeSpan(t *testing.T, text string) Span {
	t.Helper()
	from, until, _ := strings.Cut(text, "-")
	return Span{forgeTime(t, from), forgeTime(t, until)}
}

var forgedKinds = map[string]Kind{
	"kill": KillHighlander, "kill-guard": KillGuard, "freeze": FreezeOne, "split": Split,
	"outage": SwitchOver, "cut-off": OneWay, "slow": SlowServer, "full": FullServer, "hang": FreezeServer,
}

func forgeFault(t *testing.T, number int, text string) Fault {
	t.Helper()
	fields := strings.Fields(text)
	f := Fault{Number: number, Span: forgeSpan(t, fields[0]), Kind: forgedKinds[fields[1]]}
	if f.Kind == "" {
		t.Fatalf("unknown kind %q", fields[1])
	}
	if f.Kind.isOverload() {
		f.Latency = f.length()
	}
	for side := range strings.SplitSeq(strings.Join(fields[2:], " "), "|") {
		nodes := strings.Fields(side)
		f.Nodes = append(f.Nodes, nodes...)
		if f.Kind == Split {
			f.Sides = append(f.Sides, nodes)
		}
		if f.Kind == OneWay {
			f.CutOff = nodes
		}
	}
	return f
}

func forgeProcess(t *testing.T, text string) Process {
	t.Helper()
	fields := strings.Fields(text)
	span := forgeSpan(t, fields[1])
	p := Process{Node: fields[0], Started: span.From, Exited: span.Until}
	for _, field := range fields[2:] {
		what, at, _ := strings.Cut(field, "=")
		switch what {
		case "term":
			p.Termed = forgeTime(t, at)
		case "killed":
			p.Killed = forgeTime(t, at)
		}
	}
	return p
}

// three are highlanders that were there all the time and ended as they should.
const three = `
	highlander n1 0-99 term=98
	highlander n2 0-99 term=98
	highlander n3 0-99 term=98
`

// handOver is a plain story: n1 stops its child, n2 starts one.
const handOver = three + `
	1 start n1#a 100 7
	1.1 tick n1#a 100 7
	5 term n1#a 100 7
	5.1 stop n1#a 100 7
	5.2 dead n1#a 100 7
	5.3 start n2#b 200 8
	98 term n2#b 200 8
	98.1 stop n2#b 200 8
	98.2 dead n2#b 200 8
	calm 6-20
`

// twoChildren has a second child from 23 s to 31 s. The first one, on n1, then stops.
const twoChildren = three + `
	1 start n1#a 100 7
	23 start n2#b 200 8
	23 overlap n2#b 200 8 n1#a/100
	31 term n1#a 100 7
	31.1 stop n1#a 100 7
	31.2 dead n1#a 100 7
	31.2 alone n2#b 200 8
	98 term n2#b 200 8
	98.1 stop n2#b 200 8
	98.2 dead n2#b 200 8
`

// lateHandOver has no child from 5.2 s to 13 s.
var lateHandOver = strings.Replace(handOver, "5.3 start n2#b", "13 start n2#b", 1)

// shortWarning has a child that is killed 0.5 s after its SIGTERM.
var shortWarning = strings.Replace(handOver, "5 term n1#a 100 7\n\t5.1 stop n1#a 100 7", "4.62 tick n1#a 100 7\n4.66 tick n1#a 100 7\n4.7 term n1#a 100 7", 1)

// fiveLogins are as many as one fault may cause.
var fiveLogins = strings.Repeat("login 22 n3\n", 5) + "calm 25-30\n"

var (
	redialing  = Record{TTL: 12 * time.Second, HolderRedials: true}
	longLease  = Record{TTL: 12 * time.Second}
	busyServer = Record{TTL: 3 * time.Second, IsBusy: true}
	embedded   = Record{}
	withQuorum = Record{HasQuorum: true}
	server     = Record{TTL: 3 * time.Second}
	ridingOut  = Record{TTL: 3 * time.Second, RidesOut: true}
)

func TestCheckAcceptsWhatIsRight(t *testing.T) {
	for _, test := range []struct {
		what   string
		record Record
		script string
	}{
		{"a hand-over, embedded", embedded, handOver},
		{"a hand-over, on a server", server, handOver},
		{"an outage stops a child, and the next one starts soon", server, handOver + "fault 2-6 outage s1"},
		{"a dead node costs a TTL after an outage", server, lateHandOver + "fault 2-6 outage s1\nfault 3-6 kill n1"},
		{"a busy machine makes a short lease time out", busyServer, handOver + fiveLogins + "fault 21-25 full s1\nlogin 23 n3"},
		{"the holder redials a frozen server", redialing, handOver + strings.Repeat("login 22 n2\n", 9) + "fault 21-25 hang s1\ncalm 25-30"},
		{"a full server is thawed late", longLease, handOver + strings.Repeat("login 22 n3\n", 6) + "fault 21-28 full s1\ncalm 28-30"},
		{"a stall outlasts the lease", server, handOver + "fault 2-6 full s1"},
		{"a stall of the machine uses up the rest of the lease", longLease, handOver + "fault 2-6 full s1\nstall 2-6"},
		{"the holder is cut off from a full server", longLease, handOver + "fault 2-6 full s1\nfault 3-4 cut-off n1"},
		{"logins count for each node and fault", longLease, handOver + fiveLogins + "fault 21-25 full s1\nlogin 22 n1\nlogin 20 n3\nlogin 31 n3"},
		{"a node that has just started finds the server full", longLease, handOver + fiveLogins + "fault 5-19 kill n3\nfault 21-25 full s1\nlogin 23 n3"},
		{"a rider finds the server full after an outage", ridingOut, twoChildren + "fault 15-18 outage s1\nfault 18-30 full s1"},
		{"a rider finds the server full after a cut", ridingOut, twoChildren + "fault 12-30 full s1\nfault 13-14 cut-off n1"},
		{"a holder that is cut off rides out", ridingOut, twoChildren + "fault 20-30 cut-off n1"},
		{"it learns of the next one only after an outage", ridingOut, twoChildren + "fault 15-20 cut-off n1\nfault 24-30 outage s1"},
		{"a rider is killed during an outage", ridingOut, handOver + "fault 2-6 outage s1\nfault 3-6 kill n1"},
		{"the side with the quorum waits for a silent node", withQuorum, lateHandOver},
		{"a netsplit in the embedded cluster, after which the larger side is kept", embedded, twoChildren + `
			fault 20-30 split n1 | n2 n3
			calm 30-40`},
		{"a child that the larger side started when the netsplit had healed", embedded, three + `
			fault 20-21.5 split n1 | n2 n3
			1 start n1#a 100 7
			21.6 start n2#b 200 8
			21.6 overlap n2#b 200 8 n1#a/100
			22 term n2#b 200 8
			22.1 stop n2#b 200 8
			22.2 dead n2#b 200 8
			98 term n1#a 100 7
			98.1 stop n1#a 100 7
			98.2 dead n1#a 100 7
			calm 30-40`},
		{"a child that ignores its SIGTERM has its time", server, three + `
			1 start n1#a 100 7
			98 term n1#a 100 7
			98.9 dead n1#a 100 7
			calm 6-20`},
		{"the child of a highlander that was killed dies unwarned", server, `
			fault 20-21 kill n1
			highlander n1 0-20.01 killed=20
			highlander n1 21-99 term=98
			highlander n2 0-99 term=98
			1 start n1#a 100 7
			20.02 dead n1#a 100 7
			20.03 start n2#b 200 8
			98 term n2#b 200 8
			98.1 stop n2#b 200 8
			98.2 dead n2#b 200 8
			calm 21-40`},
		{"so does that of a guard, which is started again under the same lease", server, three + `
			fault 20-21 kill-guard n1
			1 start n1#a 100 7
			20.02 dead n1#a 100 7
			20.05 start n1#a 101 7
			98 term n1#a 101 7
			98.1 stop n1#a 101 7
			98.2 dead n1#a 101 7
			calm 21-40`},
		{"so does that of a highlander that is frozen for long", server, three + `
			fault 20-25 freeze n1
			1 start n1#a 100 7
			22.5 dead n1#a 100 7
			23 start n2#b 200 8
			98 term n2#b 200 8
			98.1 stop n2#b 200 8
			98.2 dead n2#b 200 8
			calm 25-40`},
		{"a child on a busy machine writes down its SIGTERM late", embedded, strings.Replace(handOver, "5 term n1#a 100 7\n\t5.1 stop n1#a 100 7", "4.1 tick n1#a 100 7\n\t4.99 tick n1#a 100 7\n\t5 term n1#a 100 7", 1)},
		{"a child on a busy machine does not get to write it down", embedded, strings.Replace(handOver, "5 term n1#a 100 7\n\t5.1 stop n1#a 100 7", "4.1 tick n1#a 100 7", 1)},
		{"on a machine that stalled a child starts late", embedded, strings.Replace(handOver, "5.3 start n2#b", "14 start n2#b", 1) + `
			stall 7-7.3`},
		{"on a busy machine, the SIGTERM for a lease that runs out is late", busyServer, shortWarning + "fault 2-6 cut-off n1"},
		{"on a busy machine, work is back late", busyServer, lateHandOver + "fault 2-6 outage s1"},
		{"highlander wakes late, and its child, which ignores SIGTERM, is killed at the end of the lease", server, three + `
			fault 20-21.9 freeze n1
			1 start n1#a 100 7
			21.95 term n1#a 100 7
			22.5 dead n1#a 100 7
			23 start n2#b 200 8
			98 term n2#b 200 8
			98.1 stop n2#b 200 8
			98.2 dead n2#b 200 8
			calm 23-40`},
	} {
		for _, v := range Check(forge(t, test.record, test.script)) {
			t.Errorf("%s: rejected: %v", test.what, v)
		}
	}
}

func TestCheckRejectsWhatIsWrong(t *testing.T) {
	for _, test := range []struct {
		what   string
		record Record
		script string
		want   suite.Rule
	}{
		{"on a server, the lock was taken for a microsecond", server, handOver + `
			5.299999 start n3#c 300 9
			5.299999 overlap n3#c 300 9 n1#a/100
			5.3 alone n3#c 300 9
			5.3 stop n3#c 300 9
			5.3 dead n3#c 300 9`, RuleOne},
		{"on a server, two during a split", server, twoChildren + "fault 20-30 split n1 | n2 n3", RuleOne},
		{"with a quorum, two during a split", withQuorum, twoChildren + "fault 20-30 split n1 | n2 n3", RuleOne},
		{"with ride-out, two after a stall of the machine", ridingOut, twoChildren + "stall 22.5-22.75", RuleCutOff},
		{"with a quorum, two after a stall of the machine", withQuorum, twoChildren + "stall 22.7-23", RuleOne},
		{"with a quorum, two after all other nodes were replaced", withQuorum, twoChildren + `
			fault 20-30 freeze n1
			highlander n2 21-99 term=98
			highlander n3 22-99 term=98`, RuleOne},
		{"with a quorum, tokens that shrink in a split", withQuorum, strings.ReplaceAll(handOver, "n2#b 200 8", "n2#b 200 6") + "fault 2-6 split n1 | n2 n3", RuleTokens},
		{"with ride-out, two after an outage alone", ridingOut, twoChildren + "fault 15-22 outage s1", RuleCutOff},
		{"with ride-out, two while a standby is cut off", ridingOut, twoChildren + "fault 20-30 cut-off n3", RuleCutOff},
		{"with ride-out, two while the holder is frozen", ridingOut, twoChildren + "fault 20-30 freeze n1", RuleCutOff},
		{"with ride-out, an outage stops the child", ridingOut, handOver + "fault 2-6 outage s1", RuleRidden},
		{"with ride-out, two on a full server", ridingOut, twoChildren + "fault 18-30 full s1", RuleCutOff},
		{"with ride-out, two on a full server that a standby cannot reach", ridingOut, twoChildren + "fault 18-30 full s1\nfault 19-20 cut-off n3", RuleCutOff},
		{"with ride-out, two on a full server while a standby is killed", ridingOut, twoChildren + "fault 18-30 full s1\nfault 19-20 kill n3", RuleCutOff},
		{"a slow server stops the child", longLease, handOver + "fault 2-6 slow s1", RuleKept},
		{"a full server stops the child", longLease, handOver + "fault 2-6 full s1", RuleKept},
		{"six logins to a full server", longLease, handOver + fiveLogins + "fault 21-25 full s1\nlogin 23 n3", RuleLogins},
		{"a standby redials a frozen server", redialing, handOver + fiveLogins + "fault 21-25 hang s1\nlogin 23 n3", RuleLogins},
		{"the logins go on after a slow time", longLease, handOver + fiveLogins + "fault 21-25 slow s1\nlogin 29 n3", RuleLogins},
		{"a TTL passes after an outage, and no node is dead", server, lateHandOver + "fault 2-6 outage s1", RuleBack},
		{"on a server, a tick after the next one's start, whatever the lock says", server, strings.Replace(handOver, "1.1 tick", "5.300001 tick", 1), RuleOne},
		{"embedded, two with a whole network", embedded, strings.Replace(handOver, "5.3 start n2#b 200 8", "5.05 start n2#b 200 8\n5.05 overlap n2#b 200 8 n1#a/100\n5.2 alone n2#b 200 8", 1), RuleOverlap},
		{"embedded, two for too long after a split", embedded, three + `
			fault 20-30 split n1 | n2 n3
			1 start n1#a 100 7
			23 start n2#b 200 8
			23 overlap n2#b 200 8 n1#a/100
			37.1 term n1#a 100 7
			37.1 stop n1#a 100 7
			37.2 dead n1#a 100 7
			37.2 alone n2#b 200 8
			98 term n2#b 200 8
			98.1 stop n2#b 200 8
			98.2 dead n2#b 200 8`, RuleOverlap},
		{"embedded, a tick beside another one", embedded, strings.Replace(handOver, "1.1 tick", "5.31 tick", 1), RuleOverlap},
		{"embedded, the next one is faster than the guard of a highlander that was killed", embedded, `
			fault 20-21 kill n1
			highlander n1 0-20.01 killed=20
			highlander n1 21-99 term=98
			highlander n2 0-99 term=98
			1 start n1#a 100 7
			20.01 start n2#b 200 8
			20.01 overlap n2#b 200 8 n1#a/100
			20.02 alone n2#b 200 8
			20.03 dead n1#a 100 7
			98 term n2#b 200 8
			98.1 stop n2#b 200 8
			98.2 dead n2#b 200 8`, RuleOverlap},
		{"tokens that shrink, on a server", server, strings.ReplaceAll(handOver, "n2#b 200 8", "n2#b 200 6"), RuleTokens},
		{"tokens that stand still, on a server", server, strings.ReplaceAll(handOver, "n2#b 200 8", "n2#b 200 7"), RuleTokens},
		{"tokens that shrink with a whole network, embedded", embedded, strings.ReplaceAll(handOver, "n2#b 200 8", "n2#b 200 6"), RuleTokens},
		{"no child in a calm", embedded, handOver + `
			fault 20-21 split n1 | n2 n3
			calm 98.5-99`, RuleSettled},
		{"a child too late after the last fault", embedded, strings.Replace(handOver, "5.3 start n2#b", "14 start n2#b", 1), RuleSettled},
		{"a child too late even for a machine that stalled", embedded, strings.Replace(handOver, "5.3 start n2#b", "18 start n2#b", 1) + `
			stall 7-7.3`, RuleSettled},
		{"two children in a calm", embedded, three + `
			fault 20-30 split n1 | n2 n3
			1 start n1#a 100 7
			23 start n2#b 200 8
			23 overlap n2#b 200 8 n1#a/100
			98 term n2#b 200 8
			98.1 stop n2#b 200 8
			98.2 dead n2#b 200 8
			98 term n1#a 100 7
			98.1 stop n1#a 100 7
			98.2 dead n1#a 100 7
			calm 30-40`, RuleSettled},
		{"the smaller side is kept", embedded, three + `
			fault 20-30 split n1 | n2 n3
			1 start n1#a 100 7
			23 start n2#b 200 8
			23 overlap n2#b 200 8 n1#a/100
			31 term n2#b 200 8
			31.1 stop n2#b 200 8
			31.2 dead n2#b 200 8
			98 term n1#a 100 7
			98.1 stop n1#a 100 7
			98.2 dead n1#a 100 7
			calm 30-40`, RuleLarger},
		{"no child on the larger side", server, three + `
			fault 20-40 split n1 | n2 n3
			1 start n1#a 100 7
			22 term n1#a 100 7
			22.1 stop n1#a 100 7
			22.2 dead n1#a 100 7
			41 start n2#b 200 8
			98 term n2#b 200 8
			98.1 stop n2#b 200 8
			98.2 dead n2#b 200 8
			calm 40-50`, RuleServed},
		{"killed and never told", embedded, strings.Replace(handOver, "5 term n1#a 100 7\n\t5.1 stop n1#a 100 7", "5.19 tick n1#a 100 7", 1), RuleWarned},
		{"killed too soon after it was told", embedded, strings.Replace(handOver, "5 term n1#a 100 7\n\t5.1 stop n1#a 100 7", "4.1 tick n1#a 100 7\n\t4.8 tick n1#a 100 7\n\t4.9 tick n1#a 100 7\n\t4.99 tick n1#a 100 7\n\t5 term n1#a 100 7", 1), RuleWarned},
		{"killed too soon for a lease that runs out", server, shortWarning + "fault 2-6 cut-off n1", RuleWarned},
		{"on a busy machine, killed too soon without a fault", busyServer, shortWarning, RuleWarned},
		{"on a busy machine, two children", busyServer, twoChildren + "fault 20-30 cut-off n1", RuleOne},
		{"killed at the very beginning of a freeze", server, three + `
			fault 20-25 freeze n1
			1 start n1#a 100 7
			20.49 tick n1#a 100 7
			20.5 dead n1#a 100 7
			23 start n2#b 200 8
			98 term n2#b 200 8
			98.1 stop n2#b 200 8
			98.2 dead n2#b 200 8`, RuleWarned},
		{"killed because another node's guard was", server, three + `
			fault 20-21 kill-guard n2
			1 start n1#a 100 7
			20.49 tick n1#a 100 7
			20.5 dead n1#a 100 7
			23 start n2#b 200 8
			98 term n2#b 200 8
			98.1 stop n2#b 200 8
			98.2 dead n2#b 200 8`, RuleWarned},
		{"a child outlives its highlander", embedded, strings.Replace(handOver, "98.2 dead n2#b 200 8", "98.2 dead n2#b 200 8\n30 start n3#c 300 9\n31 term n3#c 300 9\n32 dead n3#c 300 9\nhighlander n3 29.5-29.9 killed=29.8", 1), RuleOrphan},
		{"a child is never seen to end", server, strings.Replace(handOver, "98.2 dead n2#b 200 8", "", 1), RuleOrphan},
		{"a grandchild outlives its highlander", server, handOver + `
			10 fork n2#b 201 8 200
			101.5 dead n2#b 201 8`, RuleOrphan},
		{"something is left", server, handOver + "left hl-guard, process 12", RuleLeft},
		{"highlander does not end at SIGTERM", server, strings.Replace(handOver, "n3 0-99 term=98", "n3 0-99 term=20", 1), RuleExit},
		{"highlander ends by itself", server, strings.Replace(handOver, "n3 0-99 term=98", "n3 0-50", 1), RuleAlive},
		{"a child without a token", server, strings.ReplaceAll(handOver, "n1#a 100 7", "n1#a 100 0"), RuleLedger},
		{"a line of nobody", server, handOver + "6 tick n1#a 999 7", RuleLedger},
	} {
		found := Check(forge(t, test.record, test.script))
		if !slices.ContainsFunc(found, func(v Violation) bool { return v.Rule == test.want }) {
			t.Errorf("%s: found %v, want a violation of %q", test.what, found, test.want.Name)
		}
	}
}

func TestLedgerLinesSurviveParsing(t *testing.T) {
	for _, text := range []string{"12 start n1#a 100 7", "12 overlap n1#a 100 7 n2#b/200"} {
		line, err := parseLine(text)
		must(t, err)
		if line.String() != text {
			t.Errorf("%q became %q", text, line)
		}
	}
	for _, text := range []string{"", "12 start n1#a 100", "x start n1#a 100 7", "12 start n1#a x 7", "12 start n1#a 100 -7"} {
		if line, err := parseLine(text); err == nil {
			t.Errorf("%q was parsed as %v, want an error", text, line)
		}
	}
}

func TestPlansRepeatAndHaveEveryKind(t *testing.T) {
	faults := 3 * len(Kinds)
	a, b := NewPlan(7, faults, Kinds), NewPlan(7, faults, Kinds)
	if fmt.Sprint(a) != fmt.Sprint(b) {
		t.Error("two plans from one seed differ")
	}
	count, numbers := map[Kind]int{}, 0
	for _, burst := range a.Bursts {
		for _, f := range burst {
			numbers++
			count[f.Kind]++
			if f.Number != numbers {
				t.Errorf("fault %d has number %d", numbers, f.Number)
			}
			if f.Kind == SplitUntilWon && len(burst) != 1 {
				t.Errorf("%v is not for itself", f)
			}
		}
	}
	if numbers != faults {
		t.Errorf("%d faults, want %d", numbers, faults)
	}
	for _, k := range Kinds {
		if count[k] < 3 {
			t.Errorf("%d times %q, want 3 at least", count[k], k)
		}
	}
}
