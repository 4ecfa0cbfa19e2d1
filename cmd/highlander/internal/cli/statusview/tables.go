package statusview

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"highlander"
	"highlander/internal/crontab/cronline"
	"highlander/internal/crontab/engine"
	"highlander/internal/ops/problems"
)

// maxAlike is how many similar nodes or jobs still get a row each.
const maxAlike = 3

// maxSetJobs is how many jobs of one set are named, unless the user asks for its jobs.
const maxSetJobs = 10

func (v View) memberTable() table {
	count := strconv.Itoa(len(v.Members))
	if v.Expect > 0 && len(v.Members) <= v.Expect {
		count += fmt.Sprintf(" of %d", v.Expect)
	}
	where := "ADDRESS"
	if v.Server != "" {
		where = "SINCE"
	}

	t := table{{"NODES (" + count + ")", where, "RELEASE", "IDS", "REVISION", "STATE"}}
	for _, nodes := range groupAlike(v.Members, Member.groupKey) {
		t = append(t, memberRow(nodes))
	}
	for _, m := range v.Missing {
		t = append(t, []string{m.Node, cmp.Or(m.Addr, localTime(m.Since)), m.Release, "", revisionOf(m).String(), "missing since " + localTime(m.SilentSince)})
	}
	return t.withoutEmptyColumns()
}

// nodeGroup is what the nodes that share a row have in common.
type nodeGroup struct {
	host, release string
	revision      Revision
}

func (m Member) groupKey() (_ nodeGroup, mayShare bool) {
	return nodeGroup{problems.Host(m.Node), m.Release, m.Revision}, m.SilentSince.IsZero()
}

// memberRow has the address or the start of the oldest of the nodes.
func memberRow(nodes []Member) []string {
	m := slices.MinFunc(nodes, func(a, b Member) int { return a.Since.Compare(b.Since) })
	name, state, ids := m.Node, "", 0
	if len(nodes) > 1 {
		name = fmt.Sprintf("%s (%d nodes)", problems.Host(m.Node), len(nodes))
	}
	if !m.SilentSince.IsZero() {
		state = "silent since " + localTime(m.SilentSince)
	}
	for _, node := range nodes {
		ids += node.IDs
	}
	return []string{name, cmp.Or(m.Addr, localTime(m.Since)), m.Release, strconv.Itoa(ids), m.Revision.String(), state}
}

func (v View) idTable() table {
	problemOf := map[string]problems.Kind{}
	for _, id := range v.IDs {
		problemOf[id.ID] = id.Problem
	}
	// A set is one row. Of its jobs, only those with a problem are shown, and many of them share rows.
	shown := slices.DeleteFunc(slices.Clone(v.IDs), func(id ID) bool { return id.inSet && id.Problem == "" })
	isNamed, named := map[string]bool{}, map[string]int{}
	for _, id := range shown {
		named[id.origin.Crontab]++
		isNamed[id.ID] = named[id.origin.Crontab] <= maxSetJobs
	}

	// A job with a problem of its own keeps its row, because the operator needs its id.
	type jobGroup struct{ crontab, host, state string }
	groupKey := func(id ID) (_ jobGroup, mayShare bool) {
		if id.inSet {
			return jobGroup{crontab: id.origin.Crontab, state: string(id.Problem)}, !isNamed[id.ID]
		}
		hasOwnProblem := !slices.Contains([]problems.Kind{"", problems.NoStandby, problemOf[id.origin.Crontab]}, id.Problem)
		return jobGroup{id.origin.Crontab, problems.Host(id.Holder.Node), id.state()}, id.isJob && !hasOwnProblem
	}

	t := table{{fmt.Sprintf("ID (%d)", len(v.IDs)), "HOLDER", "SINCE", "NEXT", "PRIORITY", "STATE", "META"}}
	ordered := inFileOrder(shown, func(id ID) (string, cronline.Origin) { return id.ID, id.origin })
	for _, ids := range groupAlike(ordered, groupKey) {
		t = append(t, idRow(ids))
	}
	return t.withoutEmptyColumns()
}

// idRow describes one id, or several jobs with the same holder and state.
func idRow(ids []ID) []string {
	first := slices.MinFunc(ids, func(a, b ID) int { return a.since().Compare(b.since()) })
	name := first.ID
	if len(ids) > 1 {
		name = fmt.Sprintf("%s (%d jobs)", engine.JobID(first.origin.Crontab, "*"), len(ids))
	}
	state := first.state()
	if first.Set != nil {
		name, state = name+" (set)", joinNonEmpty(state, first.Set.String())
	}
	common := func(cell func(ID) string) string {
		if slices.ContainsFunc(ids, func(id ID) bool { return cell(id) != cell(first) }) {
			return "(various)"
		}
		return cell(first)
	}
	holder := problems.Host(first.Holder.Node)
	if !slices.ContainsFunc(ids, func(id ID) bool { return id.Holder.Node != first.Holder.Node }) {
		holder = problems.NameAmong(first.Holder.Node, first.Holder.Next)
	}
	next := common(func(id ID) string { return problems.NameAmong(id.Holder.Next, id.Holder.Node) })
	meta := common(func(id ID) string { return id.Holder.Meta })
	return []string{name, holder, localTime(first.since()), next, common(ID.priorities), state, meta}
}

// groupAlike returns the items of each row. More than maxAlike items with the same key share the row
// of the first.
func groupAlike[Item any, Key comparable](items []Item, keyOf func(Item) (_ Key, mayShare bool)) (rows [][]Item) {
	alike := map[Key][]Item{}
	for _, item := range items {
		if key, mayShare := keyOf(item); mayShare {
			alike[key] = append(alike[key], item)
		}
	}

	hasRow := map[Key]bool{}
	for _, item := range items {
		switch key, mayShare := keyOf(item); {
		case !mayShare || len(alike[key]) <= maxAlike:
			rows = append(rows, []Item{item})
		case !hasRow[key]:
			hasRow[key] = true
			rows = append(rows, alike[key])
		}
	}
	return rows
}

// inFileOrder returns rows sorted by id, except that the lines of a crontab are in the order of their
// file, as on the page.
func inFileOrder[Row any](rows []Row, identify func(Row) (id string, origin cronline.Origin)) []Row {
	place := func(row Row) (name string, source cronline.Source) {
		id, origin := identify(row)
		if origin.Source.Line == 0 {
			return id, cronline.Source{}
		}
		return origin.Crontab, origin.Source
	}
	return slices.SortedStableFunc(slices.Values(rows), func(a, b Row) int {
		nameA, sourceA := place(a)
		nameB, sourceB := place(b)
		return cmp.Or(cmp.Compare(nameA, nameB), sourceA.Compare(sourceB))
	})
}

// priorities returns the priorities of the holder and the next node, if either has one.
func (id ID) priorities() string {
	if id.Priority == 0 && id.NextPriority == 0 {
		return ""
	}
	if id.Holder.Next == "" {
		return problems.Priority(id.Priority)
	}
	return problems.Priority(id.Priority) + ", next " + problems.Priority(id.NextPriority)
}

// state is empty for an id that runs and has no problem.
func (id ID) state() string {
	switch {
	case id.State == highlander.IDFinished && id.Problem == "":
		return string(id.State)
	case id.Problem == problems.NoHolder && len(id.History) > 0 && id.History[0].Node != "":
		return fmt.Sprintf("%s (%s on %s)", id.Problem, id.History[0].Reason, problems.Host(id.History[0].Node))
	}
	return string(id.Problem)
}

// since returns when the id got its holder, or lost its last holder.
func (id ID) since() time.Time {
	if id.Holder.Node == "" && len(id.History) > 0 {
		return id.History[0].Time
	}
	return id.Holder.Since
}
