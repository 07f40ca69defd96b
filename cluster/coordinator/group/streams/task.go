package streams

import (
	"cmp"
	"iter"
	"slices"
	"strings"
)

// TaskID names a task: the part of a subtopology that works on one partition of its source topics.
type TaskID struct {
	Subtopology string
	Partition   int32
}

func (t TaskID) compare(other TaskID) int {
	return cmp.Or(strings.Compare(t.Subtopology, other.Subtopology), cmp.Compare(t.Partition, other.Partition))
}

// Task is a task assigned to a member. For an active task, Epoch is the assignment epoch in which
// the member got it. It distinguishes late offset commits from commits of a member that lost the
// task.
type Task struct {
	TaskID
	Epoch int32
}

// Tasks is an immutable set of tasks, ordered by subtopology and partition. Operations return new
// sets, which may share memory with their inputs.
type Tasks []Task

// NewTasks sorts tasks and removes duplicates. It takes ownership of the slice.
func NewTasks(tasks []Task) Tasks {
	slices.SortStableFunc(tasks, compareTasks)
	return slices.CompactFunc(tasks, func(a, b Task) bool { return a.TaskID == b.TaskID })
}

func compareTasks(a, b Task) int { return a.compare(b.TaskID) }

// Find returns the task with the given id.
func (t Tasks) Find(id TaskID) (Task, bool) {
	i, ok := slices.BinarySearchFunc(t, id, func(a Task, id TaskID) int { return a.compare(id) })
	if !ok {
		return Task{}, false
	}
	return t[i], true
}

// Has reports whether the task is in the set.
func (t Tasks) Has(id TaskID) bool {
	_, ok := t.Find(id)
	return ok
}

// split returns the tasks of t that are in other, and those that are not.
func (t Tasks) split(other Tasks) (in, out Tasks) {
	for _, task := range t {
		if other.Has(task.TaskID) {
			in = append(in, task)
		} else {
			out = append(out, task)
		}
	}
	return in, out
}

// union merges two disjoint sets.
func (t Tasks) union(other Tasks) Tasks {
	if len(other) == 0 {
		return t
	}
	return NewTasks(slices.Concat(t, other))
}

func (t Tasks) intersects(other Tasks) bool {
	return slices.ContainsFunc(t, func(task Task) bool { return other.Has(task.TaskID) })
}

// sameIDs reports whether both sets have the same tasks, ignoring epochs.
func (t Tasks) sameIDs(other Tasks) bool {
	return slices.EqualFunc(t, other, func(a, b Task) bool { return a.TaskID == b.TaskID })
}

// BySubtopology iterates over the subtopologies and their tasks.
func (t Tasks) BySubtopology() iter.Seq2[string, Tasks] {
	return func(yield func(string, Tasks) bool) {
		for len(t) > 0 {
			id := t[0].Subtopology
			n := slices.IndexFunc(t, func(task Task) bool { return task.Subtopology != id })
			if n < 0 {
				n = len(t)
			}
			if !yield(id, t[:n]) {
				return
			}
			t = t[n:]
		}
	}
}

// Assignment holds a member's tasks by role. Active tasks process records, standby tasks keep a
// copy of the state, and warm-up tasks restore the state before an active task moves to the member.
type Assignment struct {
	Active, Standby, Warmup Tasks
}

// Empty reports whether there is no task in any role.
func (a Assignment) Empty() bool {
	return len(a.Active) == 0 && len(a.Standby) == 0 && len(a.Warmup) == 0
}

// SameTasks reports whether both hold the same tasks in the same roles.
func (a Assignment) SameTasks(b Assignment) bool {
	return a.Active.sameIDs(b.Active) && a.Standby.sameIDs(b.Standby) && a.Warmup.sameIDs(b.Warmup)
}

// Contains reports whether every task of b is in a, in the same role.
func (a Assignment) Contains(b Assignment) bool {
	_, out := b.split(a)
	return out.Empty()
}

// intersects reports whether a task is in both, in the same role.
func (a Assignment) intersects(b Assignment) bool {
	return a.Active.intersects(b.Active) || a.Standby.intersects(b.Standby) || a.Warmup.intersects(b.Warmup)
}

// split divides the tasks by whether b has them in the same role.
func (a Assignment) split(b Assignment) (in, out Assignment) {
	in.Active, out.Active = a.Active.split(b.Active)
	in.Standby, out.Standby = a.Standby.split(b.Standby)
	in.Warmup, out.Warmup = a.Warmup.split(b.Warmup)
	return in, out
}

func (a Assignment) union(b Assignment) Assignment {
	return Assignment{a.Active.union(b.Active), a.Standby.union(b.Standby), a.Warmup.union(b.Warmup)}
}

// All iterates over the tasks of all roles.
func (a Assignment) All() iter.Seq[Task] {
	return func(yield func(Task) bool) {
		for _, tasks := range []Tasks{a.Active, a.Standby, a.Warmup} {
			for _, t := range tasks {
				if !yield(t) {
					return
				}
			}
		}
	}
}
