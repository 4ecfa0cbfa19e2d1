package coordinator

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// disk is the state folder of a simulated host.
type disk struct {
	ids     FolderIDs
	node    NodeState
	records map[string]Record

	optional bool
	skipped  bool          // a slow write is skipped, as for a default folder
	delay    time.Duration // the longest time that a write takes
	hangs    bool          // writes do not end meanwhile
	err      error         // writes fail with it

	pending *Write // of the last process, if it is not done
	writes  int
}

// withDisks gives each host a state folder. Call it after onReady has been set.
func (w *world) withDisks(delay time.Duration) []*disk {
	disks := make([]*disk, len(w.hosts))
	for i := range disks {
		disks[i] = &disk{records: map[string]Record{}, delay: delay}
	}

	w.onStart = func(p *process) {
		disks[p.host.number].open(p)
	}

	onReady := w.onReady
	w.onReady = func(p *process, r Ready) {
		if r.Write != nil {
			disks[p.host.number].begin(p, r.Write)
		}
		onReady(p, r)
	}
	return disks
}

// open gives the folder to a new process. d may be nil.
func (d *disk) open(p *process) {
	if d == nil {
		return
	}
	d.restore(p)
	p.node.members.self.Folder = d.ids
}

// passTo gives the folder to a running process that has none.
func (d *disk) passTo(p *process) {
	p.input(func() {
		d.restore(p)
		p.node.AnnounceFolder(d.ids, "")
	})
}

func (d *disk) restore(p *process) {
	d.settle(p.w)
	before := d.ids
	d.ids = d.ids.With("folder-" + p.name)
	for id := range strings.FieldsSeq(string(before)) {
		p.w.forgottenIDs[id] = !d.ids.Has(id)
	}

	var records []Record
	for _, id := range slices.Sorted(maps.Keys(d.records)) {
		records = append(records, d.records[id])
	}
	p.node.Restore(d.node, records, d.optional)
}

func (d *disk) begin(p *process, w *Write) {
	if d.pending != nil {
		panic("two writes at once")
	}
	d.pending = w
	d.writes++

	if d.skipped {
		p.w.after(SlowWrite, func() {
			if p.alive && d.pending == w {
				p.run(func() { p.input(p.node.SkipFolder) })
			}
		})
	}

	var end func()
	end = func() {
		switch {
		case !p.alive:
		case d.hangs:
			p.w.after(10*ms, end)
		default:
			result := d.apply(*w)
			d.pending = nil
			p.run(func() { p.input(func() { p.node.Written(result) }) })
		}
	}
	p.w.after(ms+p.w.upTo(d.delay), end)
}

func (d *disk) apply(w Write) WriteResult {
	result := WriteResult{Records: map[string]error{}}
	if d.err != nil {
		for _, r := range w.Records {
			result.Records[r.ID] = d.err
		}
		result.Node = d.err
		return result
	}

	for _, r := range w.Records {
		d.records[r.ID] = r
	}
	for _, id := range w.Dropped {
		delete(d.records, id)
	}
	if w.Node != nil {
		d.node = *w.Node
	}
	return result
}

// settle ends the write of a process that has died: any of its files may be lost.
func (d *disk) settle(w *world) {
	if d.pending != nil && !d.hangs {
		d.apply(Write{Records: slices.DeleteFunc(slices.Clone(d.pending.Records), func(Record) bool { return w.IntN(2) == 0 })})
	}
	d.pending, d.hangs = nil, false
}

// backUp returns a function that puts back the present content of the folder.
func (d *disk) backUp() (restore func()) {
	node, records := d.node, maps.Clone(d.records)
	return func() { d.node, d.records, d.pending = node, maps.Clone(records), nil }
}
