package highlander

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
)

// treeMu guards every [childList], with its subscriptions and the changing fields of its members.
// One lock serves all supervisors, because a new id concerns each supervisor above it. No code of the
// program runs under it.
var treeMu sync.Mutex

// childList has the children of a supervisor, and outlives the calls of Serve. Add and Remove change
// it directly, instead of asking the goroutine of Serve: their caller may be a child that Serve is
// waiting for. The cost of a change does not depend on the number of other children.
//
// Invariants:
//
//   - A member that is being removed gets no new run, and stays listed until its runs have returned.
//     So its name and ids are never used twice at a time.
//   - Each subscription gets the changes in the order in which they were made.
type childList struct {
	byName  map[string]*member
	listed  int  // how many members it has ever had
	isFixed bool // it expects no changes, so its supervisor is done when the children are

	ids    map[string]int // how many singletons below have each id
	parent *childList     // of the supervisor that this one was last given to, if any

	subscriptions []*subscription
}

// subscription tells one call of Serve what has happened to its children.
type subscription struct {
	changes []change
	wake    chan struct{} // has an element when there may be changes
}

type change struct {
	kind   changeKind
	member *member
}

type changeKind int

const (
	memberAdded    changeKind = iota
	memberReturned            // a run that the subscriber has started
	memberRemoved             // all its runs have returned
)

// fill lists the children that were given to Supervise. Serve validates them.
func (l *childList) fill(members []*member, isFixed bool) {
	treeMu.Lock()
	defer treeMu.Unlock()
	l.isFixed = isFixed
	for _, m := range members {
		l.insert(m)
	}
}

// members returns the children in the order in which they start.
func (l *childList) members() []*member {
	treeMu.Lock()
	members := slices.Collect(maps.Values(l.byName))
	treeMu.Unlock()

	slices.SortFunc(members, byPosition)
	return members
}

func byPosition(a, b *member) int { return cmp.Compare(a.position, b.position) }

// isDynamic reports whether the supervisor expects children to come and go.
func (l *childList) isDynamic() bool {
	treeMu.Lock()
	defer treeMu.Unlock()
	return !l.isFixed
}

// duplicateID returns an id that two singletons below have.
func (l *childList) duplicateID() (id string, found bool) {
	treeMu.Lock()
	defer treeMu.Unlock()
	for id, count := range l.ids {
		if count > 1 {
			return id, true
		}
	}
	return "", false
}

// hasID reports whether a singleton anywhere in the tree has an id.
func (l *childList) hasID(id string) bool {
	treeMu.Lock()
	defer treeMu.Unlock()
	return l.top().ids[id] > 0
}

// add lists m, unless it conflicts with the tree.
func (l *childList) add(m *member) error {
	treeMu.Lock()
	defer treeMu.Unlock()
	switch other := l.byName[m.Name]; {
	case other != nil && other.removed != nil:
		return errors.New("a child of that name was removed, and has not stopped yet")
	case other != nil:
		return errors.New("the supervisor has a child of that name; remove that one first, or use another id or Child.Name")
	case m.contains(l):
		return errors.New("it contains the supervisor that it is added to")
	}
	for id, count := range m.ids() {
		if l.top().ids[id]+count > 1 {
			return fmt.Errorf("another singleton or job in the tree has the id %q; each needs its own", id)
		}
	}

	l.isFixed = false
	l.insert(m)
	return nil
}

// remove tells the child with a name to stop for good, and returns it, or nil if there is none.
func (l *childList) remove(name string) *member {
	treeMu.Lock()
	m := l.byName[name]
	var runs []*childRun
	if m != nil && m.removed == nil {
		l.isFixed = false
		m.removed, runs = make(chan struct{}), slices.Clone(m.runs)
		l.completeRemoval(m)
	}
	treeMu.Unlock()

	for _, run := range runs {
		run.cancel(ErrShutdown)
	}
	return m
}

// isRemoved reports whether Remove was called for m.
func (m *member) isRemoved() bool {
	treeMu.Lock()
	defer treeMu.Unlock()
	return m.removed != nil
}

// beginRun reports whether m may run. If so, call endRun when the run has returned.
func (l *childList) beginRun(m *member, run *childRun) bool {
	treeMu.Lock()
	defer treeMu.Unlock()
	if m.removed != nil {
		return false
	}
	m.runs = append(m.runs, run)
	return true
}

func (l *childList) endRun(m *member, run *childRun, startedBy *subscription) {
	treeMu.Lock()
	defer treeMu.Unlock()
	m.runs = slices.DeleteFunc(m.runs, func(r *childRun) bool { return r == run })
	startedBy.post(change{memberReturned, m})
	l.completeRemoval(m)
}

// subscribe returns the present children in any order, and a subscription to all later changes.
func (l *childList) subscribe() ([]*member, *subscription) {
	treeMu.Lock()
	defer treeMu.Unlock()
	s := &subscription{wake: make(chan struct{}, 1)}
	l.subscriptions = append(l.subscriptions, s)
	return slices.Collect(maps.Values(l.byName)), s
}

func (l *childList) unsubscribe(s *subscription) {
	treeMu.Lock()
	defer treeMu.Unlock()
	l.subscriptions = slices.DeleteFunc(l.subscriptions, func(other *subscription) bool { return other == s })
}

// next takes the oldest change, if there is one.
func (s *subscription) next() (c change, ok bool) {
	treeMu.Lock()
	defer treeMu.Unlock()
	if len(s.changes) == 0 {
		s.changes = nil // the array still refers to removed children
		return change{}, false
	}
	c, s.changes = s.changes[0], s.changes[1:]
	return c, true
}

// The callers of the functions below hold treeMu.

func (s *subscription) post(c change) {
	s.changes = append(s.changes, c)
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

func (l *childList) insert(m *member) {
	if l.byName == nil {
		l.byName, l.ids = map[string]*member{}, map[string]int{}
	}
	l.listed++
	m.position = l.listed
	l.byName[m.Name] = m
	if m.subtree != nil {
		m.subtree.parent = l
	}

	l.countIDs(m, +1)
	for _, s := range l.subscriptions {
		s.post(change{memberAdded, m})
	}
}

// completeRemoval unlists m if it is being removed and no longer runs.
func (l *childList) completeRemoval(m *member) {
	if m.removed == nil || len(m.runs) > 0 {
		return
	}
	delete(l.byName, m.Name)
	if m.subtree != nil && m.subtree.parent == l {
		m.subtree.parent = nil
	}

	l.countIDs(m, -1)
	for _, s := range l.subscriptions {
		s.post(change{memberRemoved, m})
	}
	close(m.removed)
}

// countIDs adds the ids of m to l and the lists above it, or subtracts them.
func (l *childList) countIDs(m *member, sign int) {
	for id, count := range m.ids() {
		for list := l; list != nil; list = list.parent {
			if list.ids[id] += sign * count; list.ids[id] <= 0 {
				delete(list.ids, id)
			}
		}
	}
}

func (l *childList) top() *childList {
	for l.parent != nil {
		l = l.parent
	}
	return l
}

// ids counts the ids of the singletons within m.
func (m *member) ids() map[string]int {
	ids := map[string]int{}
	if m.subtree != nil {
		maps.Copy(ids, m.subtree.ids)
	}
	for _, id := range m.ownIDs {
		ids[id]++
	}
	return ids
}

// contains reports whether l belongs to a supervisor within m.
func (m *member) contains(l *childList) bool {
	if m.subtree == nil {
		return false
	}
	for _, below := range m.subtree.byName {
		if below.contains(l) {
			return true
		}
	}
	return m.subtree == l
}
