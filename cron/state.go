package cron

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"highlander"
	"highlander/internal/base/safeerr"
	"highlander/internal/crontab/cronline"
	"highlander/internal/hooks"
)

// stateFormat is raised only for a change that older nodes must not work with. They keep fields
// and counts that they do not know, so adding one needs no new format.
const stateFormat = 1

// state is the checkpoint of a job. It is stored as JSON.
type state struct {
	Format   int    `json:"cron"` // also tells a job from other checkpoints
	Schedule string `json:"schedule"`
	Zone     string `json:"zone"`
	Digest   string `json:"digest"` // of the whole schedule and zone
	Paused   bool   `json:"paused,omitempty"`

	Origin cronline.Origin `json:"origin,omitzero"`

	// LineKey is set if the job's line has had another id: see [cronline.KeyOf].
	LineKey []byte `json:"line_key,omitempty"`

	// ByCrontab says that Paused is set only because the job's crontab is paused.
	ByCrontab bool `json:"by_crontab,omitempty"`

	PausedAt  unixMilli `json:"paused_at,omitempty"`
	ResumedAt unixMilli `json:"resumed_at,omitempty"`

	CrontabPausedAt  unixMilli `json:"tab_paused_at,omitempty"`
	CrontabResumedAt unixMilli `json:"tab_resumed_at,omitempty"`

	AcknowledgedAt unixMilli `json:"ack_at,omitempty"`

	Since unixMilli `json:"since"`
	Last  time.Time `json:"last"` // in full precision, or a tick could repeat
	Next  time.Time `json:"next,omitzero"`

	// Queued equals Next while that tick waits for other jobs. As a time, it does not outlast the
	// tick under a holder of release 0.3.
	Queued unixMilli `json:"queued,omitempty"`

	Run     *entry       `json:"run,omitempty"`
	Earlier []*entry     `json:"earlier,omitempty"` // other open runs, the latest first; 0.2 leaves them alone
	RetryAt unixMilli    `json:"retry,omitempty"`
	Failing failureCount `json:"failing,omitzero"`
	Output  runOutput    `json:"output,omitzero"`

	// LastSuccess outlasts the results. Releases up to 0.4 do not update it: see [state.lastSuccess].
	LastSuccess unixMilli `json:"ok_at,omitempty"`

	Results []entry          `json:"results,omitempty"` // the newest first
	Counts  map[string]int64 `json:"counts,omitempty"`  // by Outcome, countPaused and countTriggered
	Replies []reply          `json:"replies,omitempty"` // to the last requests, the newest first

	unknown unknownFields
}

// lastSuccess returns when the last successful run has ended.
func (s *state) lastSuccess() unixMilli {
	last := s.LastSuccess
	for _, e := range s.Results {
		if e.Outcome == Succeeded {
			last = max(last, e.Tick+unixMilli(e.Late+e.Millis))
		}
	}
	return last
}

const (
	countPaused    = "paused"
	countTriggered = "triggered"
)

// entry is a Result as it is stored. The names are short, as twenty have to fit.
type entry struct {
	Tick     unixMilli `json:"t"`
	Ticks    int64     `json:"c,omitempty"`
	Outcome  Outcome   `json:"o,omitempty"`
	Manual   bool      `json:"m,omitempty"`
	Node     string    `json:"n,omitempty"`
	Late     int64     `json:"l,omitempty"` // from the tick to the start, in milliseconds
	Millis   int64     `json:"d,omitempty"`
	Attempts int       `json:"a,omitempty"`
	Failures int       `json:"f,omitempty"` // attempts that failed or timed out, while the run is open; 0.2 does not count them
	Error    string    `json:"e,omitempty"`
	Key      string    `json:"k,omitempty"` // identifies the attempt for a report, while its outcome is unknown
	WaitEnds unixMilli `json:"w,omitempty"` // of the wait for that report, once a holder has begun it

	// StartBefore is when the attempt before this one started, in case a report says that this one
	// has not. It is dropped once such a report can no longer apply. Releases up to 0.3 do not set it.
	StartBefore unixMilli `json:"p,omitempty"`

	// Acknowledged is how many ticks of this result an operator has acknowledged. It is not a flag, because
	// releases up to 0.4 would keep that when they extend a series of missed ticks.
	Acknowledged int64 `json:"r,omitempty"`

	Background Background `json:"b,omitempty"`
	Final      bool       `json:"x,omitempty"` // no attempt follows this one, while the run is open

	evidence   hooks.Evidence // of the last attempt; only the node that has made it knows this
	byOperator bool           // an operator has stopped the last attempt; stored only as the text of Error
	unknown    unknownFields
}

func (e entry) end() attemptEnd {
	return attemptEnd{
		outcome:    e.Outcome,
		took:       time.Duration(e.Millis) * time.Millisecond,
		cause:      e.Error,
		byOperator: e.byOperator,
		background: e.Background,
		evidence:   e.evidence,
	}
}

func (e *entry) setEnd(end attemptEnd) {
	if end.outcome != "" && end.outcome != Interrupted {
		e.StartBefore = 0
	}
	e.WaitEnds = 0
	e.Outcome = end.outcome
	e.Background = end.background
	e.evidence = end.evidence
	e.byOperator = end.byOperator
	e.Millis = end.took.Milliseconds()
	e.Error = safeerr.Line(safeerr.ForStorage(end.cause), maxErrorLen)
}

// asMissed returns the result of a run that has not started.
func (e entry) asMissed() entry {
	if e.Manual {
		return entry{Tick: e.Tick, Outcome: Missed, Manual: true}
	}
	return entry{Tick: e.Tick, Outcome: Missed, Ticks: 1}
}

func (e entry) started() time.Time {
	if e.Attempts == 0 {
		return time.Time{}
	}
	return (e.Tick + unixMilli(e.Late)).time()
}

// unixMilli is a time in milliseconds since the Unix epoch; 0 is none.
type unixMilli int64

func milliOf(t time.Time) unixMilli { return unixMilli(t.UnixMilli()) }

func (m unixMilli) time() time.Time {
	if m == 0 {
		return time.Time{}
	}
	return time.UnixMilli(int64(m)).UTC()
}

var errNewerFormat = errors.New("a newer release has written the job's state; upgrade this node")

func decodeState(data []byte) (s *state, err error) {
	if s = decodeKnownState(data); s == nil {
		if s, err = decodeAnyState(data); err != nil {
			return nil, err
		}
	}
	if s.Last.IsZero() {
		return nil, errors.New("the job's state is damaged: it has no last tick")
	}
	if slices.Contains(s.Earlier, nil) {
		return nil, errors.New("the job's state is damaged: an open run is null")
	}
	return s, nil
}

// decodeKnownState is a faster decodeAnyState for a state without unknown fields, and returns nil
// for other data. A node with --notify decodes all jobs every two seconds.
func decodeKnownState(data []byte) *state {
	var known struct {
		state
		Results []plainEntry `json:"results"`
	}
	strict := json.NewDecoder(bytes.NewReader(data))
	strict.DisallowUnknownFields()
	if strict.Decode(&known) != nil || strict.InputOffset() != int64(len(data)) || known.Format != stateFormat {
		return nil
	}

	s := known.state
	s.Results = make([]entry, len(known.Results))
	for i, e := range known.Results {
		s.Results[i] = entry(e)
		s.Results[i].restoreByOperator()
	}
	return &s
}

func decodeAnyState(data []byte) (*state, error) {
	var head struct {
		Format int `json:"cron"`
	}
	if json.Unmarshal(data, &head) != nil || head.Format < 1 {
		return nil, ErrNotJob
	}
	if head.Format > stateFormat {
		return nil, fmt.Errorf("%w (format %d, known here: %d)", errNewerFormat, head.Format, stateFormat)
	}

	s := new(state)
	var err error
	if s.unknown, err = unmarshalKeeping(data, s); err != nil {
		return nil, fmt.Errorf("the job's state is damaged: %w", err)
	}
	return s, nil
}

// The longest texts in a state, in bytes. A node name may get shorter still: see shrink.
const (
	maxScheduleLen = 80
	maxZoneLen     = 40
	maxNodeLen     = 100
	maxErrorLen    = 200
)

// encode returns the state in at most highlander.MaxCheckpointLen bytes. It shortens the
// results as far as that requires.
func (s *state) encode() ([]byte, error) {
	for {
		data, err := marshalKeeping(s, s.unknown)
		if err != nil || len(data) <= highlander.MaxCheckpointLen {
			return data, err
		}
		if !s.shrink() {
			return nil, highlander.ValidateCheckpoint(data)
		}
	}
}

// shrink gives up the least useful detail, and reports whether there was one. It drops a
// whole result only to make room for many open runs, or for the fields of a later release.
func (s *state) shrink() bool {
	if s.Output.shorten() {
		return true
	}

	steps := []struct{ spared, errorLen, nodeLen int }{
		{spared: 1, errorLen: 40, nodeLen: maxNodeLen},
		{spared: 1, errorLen: 40, nodeLen: 40},
		{spared: 1, errorLen: 0, nodeLen: 40},
		{spared: 0, errorLen: 80, nodeLen: 24},
		{spared: 0, errorLen: 0, nodeLen: 12},
	}
	for _, step := range steps {
		for i := len(s.Results) - 1; i >= step.spared; i-- {
			if s.Results[i].shorten(step.errorLen, step.nodeLen) {
				return true
			}
		}
		for _, run := range slices.Backward(s.openRuns()) {
			if (step.spared == 0 || run != s.Run) && run.shorten(step.errorLen, step.nodeLen) {
				return true
			}
		}
	}

	switch {
	case s.Output.Text != "":
		s.Output = runOutput{}
	case len(s.Results) > 0:
		s.Results = s.Results[:len(s.Results)-1]
	case s.Origin.Source.Command != "": // the holder sets it again at its next step
		s.Origin.Source.Command = ""
	case s.Origin.Parts != "": // likewise; until then, an edit compares Words
		s.Origin.Parts = ""
	default:
		return false
	}
	return true
}

func (e *entry) shorten(errorLen, nodeLen int) bool {
	before := len(e.Error) + len(e.Node)
	e.Error = safeerr.Line(e.Error, errorLen)
	e.Node = safeerr.Line(e.Node, nodeLen)
	return len(e.Error)+len(e.Node) < before
}

// plainEntry is an entry without its JSON methods.
type plainEntry entry

func (e entry) MarshalJSON() ([]byte, error) { return marshalKeeping(plainEntry(e), e.unknown) }

func (e *entry) UnmarshalJSON(data []byte) (err error) {
	e.unknown, err = unmarshalKeeping(data, (*plainEntry)(e))
	e.restoreByOperator()
	return err
}

func (e *entry) restoreByOperator() {
	e.byOperator = e.Outcome == Interrupted && cronline.MeansStopped(e.Error)
}

// unknownFields are the members of a JSON object that a later release has added.
type unknownFields map[string]json.RawMessage

// unmarshalKeeping decodes an object into the struct *v, and returns the members that T lacks.
func unmarshalKeeping[T any](data []byte, v *T) (unknownFields, error) {
	var unknown unknownFields
	if err := json.Unmarshal(data, &unknown); err != nil {
		return nil, err
	}
	for field := range reflect.TypeFor[T]().Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		delete(unknown, name)
	}
	return unknown, json.Unmarshal(data, v)
}

// marshalKeeping encodes the struct v, with the unknown members beside its own.
func marshalKeeping(v any, unknown unknownFields) ([]byte, error) {
	data, err := marshal(v)
	if err != nil || len(unknown) == 0 {
		return data, err
	}
	all := maps.Clone(unknown)
	if err := json.Unmarshal(data, &all); err != nil {
		return nil, err
	}
	return marshal(all)
}

// marshal is json.Marshal without the escapes for HTML, which take six bytes each.
func marshal(v any) ([]byte, error) {
	var data bytes.Buffer
	encoder := json.NewEncoder(&data)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(v)
	return bytes.TrimSpace(data.Bytes()), err
}
