package streams

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// subtopology returns a subtopology with the given number of tasks, and a changelog if it is stateful.
func subtopology(id string, tasks int32, stateful bool) ReadySubtopology {
	s := ReadySubtopology{Subtopology: Subtopology{ID: id}, Tasks: tasks}
	if stateful {
		s.Changelogs = []InternalTopic{{Name: "store-" + id}}
	}
	return s
}

// again returns the candidates with the last assignment as their previous one.
func again(candidates []Candidate, assigned []Assignment) []Candidate {
	out := append([]Candidate(nil), candidates...)
	for i := range out {
		if i < len(assigned) {
			out[i].Previous = assigned[i]
		}
	}
	return out
}

func members(processes ...string) []Candidate {
	var out []Candidate
	for i, p := range processes {
		out = append(out, Candidate{MemberID: fmt.Sprintf("m%02d", i), ProcessID: p})
	}
	return out
}

// check verifies the invariants of an assignment: each task is active once, its standbys are on other
// processes, and the members' loads are balanced.
func check(t *testing.T, candidates []Candidate, subs []ReadySubtopology, standbys int, assigned []Assignment, short int) {
	t.Helper()
	active := make(map[TaskID]int)
	copies := make(map[copyOf]int)
	processes := make(map[string]bool)
	least, most := 1<<30, 0
	standbysFound := 0
	for i, a := range assigned {
		processes[candidates[i].ProcessID] = true
		for _, task := range a.Active {
			active[task.TaskID]++
		}
		for task := range a.All() {
			copies[copyOf{candidates[i].ProcessID, task.TaskID}]++
		}
		standbysFound += len(a.Standby)
		least, most = min(least, len(a.Active)), max(most, len(a.Active))
	}
	want := 0
	for _, s := range subs {
		for p := range s.Tasks {
			if n := active[TaskID{s.ID, p}]; n != 1 {
				t.Errorf("task %s-%d is active %d times", s.ID, p, n)
			}
		}
		if len(s.Changelogs) > 0 {
			want += int(s.Tasks) * min(standbys, len(processes)-1)
		}
	}
	for c, n := range copies {
		if n > 1 {
			t.Errorf("process %s has %d copies of %v", c.process, n, c.task)
		}
	}
	if standbysFound != want {
		t.Errorf("%d standby tasks, want %d", standbysFound, want)
	}
	if most-least > 1 && len(processes) == len(candidates) {
		t.Errorf("members have %d to %d active tasks", least, most)
	}
}

func TestAssignKeepsTasks(t *testing.T) {
	subs := []ReadySubtopology{subtopology("0", 4, false), subtopology("1", 4, true)}
	two := members("a", "b")
	first, short := Assign(two, subs, 0)
	check(t, two, subs, 0, first, short)

	three := again(members("a", "b", "c"), first)
	second, short := Assign(three, subs, 0)
	check(t, three, subs, 0, second, short)
	for i := range first {
		if !first[i].Contains(second[i]) {
			t.Errorf("%s got tasks it did not have: %v, then %v", three[i].MemberID, first[i], second[i])
		}
	}
	third, _ := Assign(again(three, second), subs, 0)
	for i := range third {
		if !third[i].SameTasks(second[i]) {
			t.Errorf("%s moved without a reason: %v, then %v", three[i].MemberID, second[i], third[i])
		}
	}
}

// TestAssignPromotesStandbys checks that the tasks of a departed member move to their standbys, unless
// that would unbalance the load.
func TestAssignPromotesStandbys(t *testing.T) {
	subs := []ReadySubtopology{subtopology("0", 6, true)}
	three := members("a", "b", "c")
	first, short := Assign(three, subs, 1)
	check(t, three, subs, 1, first, short)
	rest := again(three, first)[:2]
	second, short := Assign(rest, subs, 1)
	check(t, rest, subs, 1, second, short)
	promoted := 0
	for _, lost := range first[2].Active {
		for i := range rest {
			if second[i].Active.Has(lost.TaskID) && first[i].Standby.Has(lost.TaskID) {
				promoted++
			}
		}
	}
	if promoted == 0 {
		t.Errorf("no standby was promoted: %v, then %v", first, second)
	}
}

func TestAssignWithoutEnoughProcesses(t *testing.T) {
	subs := []ReadySubtopology{subtopology("0", 3, true)}
	threads := members("a", "a", "a")
	assigned, short := Assign(threads, subs, 2)
	check(t, threads, subs, 2, assigned, short)
	if short != 6 {
		t.Errorf("%d standby tasks found no place, want 6", short)
	}
	if got, _ := Assign(nil, subs, 1); got != nil {
		t.Errorf("no members have %v", got)
	}
}

// TestAssignRandom runs groups through joins, departures and growing topics.
func TestAssignRandom(t *testing.T) {
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 1))
		var subs []ReadySubtopology
		for i := range 1 + r.IntN(4) {
			subs = append(subs, subtopology(fmt.Sprint(i), 1+int32(r.IntN(12)), r.IntN(2) == 0))
		}
		standbys, processes := r.IntN(3), 1+r.IntN(6)
		var candidates []Candidate
		for step := range 8 {
			if r.IntN(3) > 0 || len(candidates) == 0 {
				id := fmt.Sprintf("m%d-%d", step, r.IntN(100))
				candidates = append(candidates, Candidate{MemberID: id, ProcessID: fmt.Sprint(r.IntN(processes))})
			} else {
				i := r.IntN(len(candidates))
				candidates = append(candidates[:i:i], candidates[i+1:]...)
			}
			assigned, short := Assign(candidates, subs, standbys)
			if len(candidates) > 0 {
				check(t, candidates, subs, standbys, assigned, short)
			}
			if t.Failed() {
				t.Fatalf("seed %d, step %d", seed, step)
			}
			candidates = again(candidates, assigned)
		}
	}
}

func BenchmarkAssign(b *testing.B) {
	var processes []string
	for i := range 10_000 {
		processes = append(processes, fmt.Sprint(i/4))
	}
	candidates := members(processes...)
	subs := []ReadySubtopology{subtopology("0", 10_000, true), subtopology("1", 10_000, false)}
	for b.Loop() {
		assigned, _ := Assign(candidates, subs, 1)
		candidates = again(candidates, assigned)
	}
}
