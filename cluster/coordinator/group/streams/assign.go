package streams

import (
	"cmp"
	"container/heap"
	"slices"
	"strings"
)

// AssignorName is Kafka's name for the assignor that Assign implements.
const AssignorName = "sticky"

// Candidate is the input of Assign for one member.
type Candidate struct {
	MemberID string
	// ProcessID identifies the application instance in which the member is a thread. A process gets
	// at most one copy of a task.
	ProcessID string
	Previous  Assignment // the member's previous target assignment
	Stored    Offsets    // the tasks whose state the member has on its disk
}

// Assign distributes the tasks of the subtopologies and returns one assignment per candidate, in
// the same order. It follows Kafka's sticky assignor: a task stays where it was active, or else
// moves to where it had a standby, or else to where its state is still on disk, as long as the load
// stays balanced. The remaining tasks go to the least loaded process. Standby tasks are placed in
// the same way. short is the number of standby tasks left unassigned because there are too few
// processes.
func Assign(candidates []Candidate, subtopologies []ReadySubtopology, standbys int) (assigned []Assignment, short int) {
	a := newAssigner(candidates)
	if len(a.workers) == 0 {
		return nil, 0
	}
	var active, stateful []TaskID
	for _, s := range subtopologies {
		for p := range s.Tasks {
			id := TaskID{s.ID, p}
			active = append(active, id)
			if len(s.Changelogs) > 0 {
				stateful = append(stateful, id)
			}
		}
	}
	a.active = newQuota(len(active), len(a.workers))
	a.total = newQuota(len(active)+standbys*len(stateful), len(a.workers))
	a.assignActive(active)
	if standbys > 0 {
		short = a.assignStandby(stateful, standbys)
	}
	assigned = make([]Assignment, len(a.workers))
	for i, w := range a.workers {
		assigned[i] = Assignment{Active: NewTasks(w.active), Standby: NewTasks(w.standby)}
	}
	return assigned, short
}

// worker is a member's working state during assignment.
type worker struct {
	id              string
	process         *process
	count           int // active and standby tasks
	active, standby []Task
}

// process is a set of workers that share their state stores. Its load is the number of tasks per worker.
type process struct {
	id      string
	workers byLoad[*worker]
	tasks   map[TaskID]struct{}
}

func (w *worker) lighter(o *worker) bool {
	return cmp.Or(cmp.Compare(w.count, o.count), strings.Compare(w.id, o.id)) < 0
}

// lighter compares the loads of two processes, len(tasks)/len(workers), without a division.
func (p *process) lighter(o *process) bool {
	mine, others := len(p.tasks)*len(o.workers), len(o.tasks)*len(p.workers)
	return cmp.Or(cmp.Compare(mine, others), strings.Compare(p.id, o.id)) < 0
}

// byLoad is a heap with the least loaded element on top.
type byLoad[T interface{ lighter(T) bool }] []T

func (h byLoad[T]) Len() int           { return len(h) }
func (h byLoad[T]) Less(i, j int) bool { return h[i].lighter(h[j]) }
func (h byLoad[T]) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *byLoad[T]) Push(x any)        { *h = append(*h, x.(T)) }
func (h *byLoad[T]) Pop() any {
	last := len(*h) - 1
	x := (*h)[last]
	*h = (*h)[:last]
	return x
}

// quota limits how many tasks a member may keep through stickiness. When a member reaches its
// quota, the remaining tasks are divided among the others, so that loads differ by at most one.
type quota struct{ tasks, members, each int }

func newQuota(tasks, members int) quota {
	q := quota{tasks: tasks, members: members}
	q.divide()
	return q
}

func (q *quota) divide() {
	q.each = 0
	if q.members > 0 {
		q.each = (q.tasks + q.members - 1) / q.members
	}
}

// reached updates the quota after a member got a task. count is the member's new task count.
func (q *quota) reached(count int) {
	if count == q.each {
		q.members--
		q.tasks -= count
		q.divide()
	}
}

type assigner struct {
	workers       []*worker
	processes     byLoad[*process]
	active, total quota
	wasActive     map[TaskID]*worker
	wasStandby    map[TaskID][]*worker
	stored        map[TaskID][]storedState // the newest state first
}

// storedState is the state of a task on a worker's disk.
type storedState struct {
	worker *worker
	offset int64
}

func newAssigner(candidates []Candidate) *assigner {
	a := &assigner{wasActive: make(map[TaskID]*worker), wasStandby: make(map[TaskID][]*worker), stored: make(map[TaskID][]storedState)}
	processes := make(map[string]*process)
	for _, c := range candidates {
		p := processes[c.ProcessID]
		if p == nil {
			p = &process{id: c.ProcessID, tasks: make(map[TaskID]struct{})}
			processes[c.ProcessID] = p
			a.processes = append(a.processes, p)
		}
		w := &worker{id: c.MemberID, process: p}
		p.workers = append(p.workers, w)
		a.workers = append(a.workers, w)
		for _, t := range c.Previous.Active {
			a.wasActive[t.TaskID] = w
		}
		for _, t := range c.Previous.Standby {
			a.wasStandby[t.TaskID] = append(a.wasStandby[t.TaskID], w)
		}
		for _, o := range c.Stored {
			a.stored[o.TaskID] = append(a.stored[o.TaskID], storedState{w, o.Sum})
		}
	}
	for _, states := range a.stored {
		slices.SortStableFunc(states, func(x, y storedState) int { return cmp.Compare(y.offset, x.offset) })
	}
	return a
}

func (a *assigner) give(w *worker, id TaskID, active bool) {
	w.process.tasks[id] = struct{}{}
	w.count++
	if active {
		w.active = append(w.active, Task{TaskID: id})
		a.active.reached(w.count)
	} else {
		w.standby = append(w.standby, Task{TaskID: id})
	}
	a.total.reached(w.count)
}

// byPartition orders tasks by partition first, so that tasks which a range assignment placed
// together are adjacent.
func byPartition(x, y TaskID) int {
	return cmp.Or(cmp.Compare(x.Partition, y.Partition), strings.Compare(x.Subtopology, y.Subtopology))
}

func (a *assigner) assignActive(tasks []TaskID) {
	slices.SortFunc(tasks, byPartition)
	tasks = slices.DeleteFunc(tasks, func(id TaskID) bool {
		w := a.wasActive[id]
		return a.keep(w, id, true)
	})
	tasks = slices.DeleteFunc(tasks, func(id TaskID) bool {
		return a.keep(a.lightest(a.wasStandby[id], id), id, true)
	})
	tasks = slices.DeleteFunc(tasks, func(id TaskID) bool { return a.keepStored(id, true) })
	slices.SortFunc(tasks, TaskID.compare)
	a.order()
	for _, id := range tasks {
		a.giveToLightest(id, true)
	}
}

// assignStandby places the standby tasks and returns how many could not be placed, because every
// process already has a copy.
func (a *assigner) assignStandby(tasks []TaskID, standbys int) (short int) {
	slices.SortFunc(tasks, func(x, y TaskID) int { return byPartition(y, x) })
	var rest []TaskID // one entry per copy that is still to be placed
	for _, id := range tasks {
		for range standbys {
			if !a.keep(a.wasActive[id], id, false) && !a.keep(a.lightest(a.wasStandby[id], id), id, false) && !a.keepStored(id, false) {
				rest = append(rest, id)
			}
		}
	}
	slices.SortFunc(rest, func(x, y TaskID) int { return y.compare(x) })
	a.order()
	for _, id := range rest {
		if !a.giveToLightest(id, false) {
			short++
		}
	}
	return short
}

// keep assigns the task to w and returns true if w is not nil, is below its quota, and its process
// has no copy of the task.
func (a *assigner) keep(w *worker, id TaskID, active bool) bool {
	if w == nil || w.process.has(id) {
		return false
	}
	q := &a.total
	if active {
		q = &a.active
	}
	if w.count >= q.each {
		return false
	}
	a.give(w, id, active)
	return true
}

// keepStored is like keep, for the first worker that may take the task among those that have its
// state on disk. A restarted instance has a new member id, so only this brings its tasks back.
func (a *assigner) keepStored(id TaskID, active bool) bool {
	return slices.ContainsFunc(a.stored[id], func(s storedState) bool { return a.keep(s.worker, id, active) })
}

func (p *process) has(id TaskID) bool {
	_, ok := p.tasks[id]
	return ok
}

// lightest returns the least loaded worker whose process has no copy of the task, or nil.
func (a *assigner) lightest(workers []*worker, id TaskID) *worker {
	var best *worker
	for _, w := range workers {
		switch {
		case w.process.has(id):
		case best == nil, w.process != best.process && w.process.lighter(best.process),
			w.process == best.process && w.lighter(best):
			best = w
		}
	}
	return best
}

// order rebuilds the heaps for giveToLightest, because keep does not maintain them.
func (a *assigner) order() {
	heap.Init(&a.processes)
	for _, p := range a.processes {
		heap.Init(&p.workers)
	}
}

// giveToLightest gives a task to the least loaded process without a copy of it.
func (a *assigner) giveToLightest(id TaskID, active bool) bool {
	var passed []*process // skipped processes, at most one per copy
	for len(a.processes) > 0 && a.processes[0].has(id) {
		passed = append(passed, heap.Pop(&a.processes).(*process))
	}
	found := len(a.processes) > 0
	if found {
		p := a.processes[0]
		a.give(p.workers[0], id, active)
		heap.Fix(&p.workers, 0)
		heap.Fix(&a.processes, 0)
	}
	for _, p := range passed {
		heap.Push(&a.processes, p)
	}
	return found
}
