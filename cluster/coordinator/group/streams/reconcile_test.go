package streams

import (
	"fmt"
	"strings"
	"testing"
)

// tasks parses "0-1 0-2" as a set of tasks.
func tasks(text string) Tasks {
	var out []Task
	for _, word := range strings.Fields(text) {
		var t Task
		if _, err := fmt.Sscanf(strings.ReplaceAll(word, "-", " "), "%s %d", &t.Subtopology, &t.Partition); err != nil {
			panic(err)
		}
		out = append(out, t)
	}
	return NewTasks(out)
}

// work is an assignment of active and standby tasks.
func work(active, standby string) Assignment {
	return Assignment{Active: tasks(active), Standby: tasks(standby)}
}

func (c Current) String() string {
	list := func(t Tasks) string {
		var out []string
		for _, task := range t {
			out = append(out, fmt.Sprintf("%s-%d@%d", task.Subtopology, task.Partition, task.Epoch))
		}
		return strings.Join(out, " ")
	}
	return fmt.Sprintf("epoch %d after %d, state %d, active [%s] standby [%s], revoking [%s] [%s]",
		c.Epoch, c.PreviousEpoch, c.State, list(c.Assigned.Active), list(c.Assigned.Standby), list(c.Revoking.Active), list(c.Revoking.Standby))
}

// scene is a group of members whose steps are applied as they are made.
type scene struct {
	t       *testing.T
	holders *Holders
	members map[string]Current
}

func newScene(t *testing.T) *scene {
	return &scene{t: t, holders: NewHolders(), members: make(map[string]Current)}
}

// step runs one reconciliation step for a member, which is alone in its process. reported is the tasks
// that it runs.
func (s *scene) step(member string, target Target, reported *Assignment, want string) {
	s.t.Helper()
	c, ok := s.members[member]
	if !ok {
		c.State = Stable
	}
	next := c.Step(member, target, reported, s.holders)
	s.holders.Remove(member, c)
	s.holders.Add(member, next)
	s.members[member] = next
	if next.String() != want {
		s.t.Errorf("%s\ngot  %v\nwant %s", member, next, want)
	}
}

func TestTaskMoves(t *testing.T) {
	s := newScene(t)
	s.step("a", Target{2, work("0-0 0-1", "")}, nil, "epoch 2 after 0, state 1, active [0-0@2 0-1@2] standby [], revoking [] []")
	s.step("b", Target{3, work("0-1", "")}, nil, "epoch 3 after 0, state 3, active [] standby [], revoking [] []")
	s.step("a", Target{3, work("0-0", "")}, nil, "epoch 2 after 0, state 2, active [0-0@2] standby [], revoking [0-1@2] []")
	still := work("0-0 0-1", "")
	s.step("a", Target{3, work("0-0", "")}, &still, "epoch 2 after 0, state 2, active [0-0@2] standby [], revoking [0-1@2] []")
	s.step("b", Target{3, work("0-1", "")}, nil, "epoch 3 after 0, state 3, active [] standby [], revoking [] []")
	done := work("0-0", "")
	s.step("a", Target{3, work("0-0", "")}, &done, "epoch 3 after 2, state 1, active [0-0@2] standby [], revoking [] []")
	s.step("b", Target{3, work("0-1", "")}, nil, "epoch 3 after 0, state 1, active [0-1@3] standby [], revoking [] []")
	if len(s.holders.active) != 2 || len(s.holders.process) != 2 {
		t.Errorf("holders %+v", s.holders)
	}
}

// TestStandbyBecomesActive checks that a member that has a task's state already only needs to confirm
// the revocation of the standby.
func TestStandbyBecomesActive(t *testing.T) {
	s := newScene(t)
	s.step("a", Target{2, work("0-0", "0-1")}, nil, "epoch 2 after 0, state 1, active [0-0@2] standby [0-1@0], revoking [] []")
	s.step("a", Target{3, work("0-0 0-1", "")}, nil, "epoch 2 after 0, state 2, active [0-0@2] standby [], revoking [] [0-1@0]")
	done := work("0-0", "")
	s.step("a", Target{3, work("0-0 0-1", "")}, &done, "epoch 3 after 2, state 1, active [0-0@2 0-1@3] standby [], revoking [] []")
	s.step("a", Target{4, work("0-0", "0-1")}, &done, "epoch 4 after 3, state 1, active [0-0@2] standby [0-1@0], revoking [] []")
}

// TestStandbyAvoidsItsActive checks that a member gets a standby task only after another member of its
// process has revoked the active task.
func TestStandbyAvoidsItsActive(t *testing.T) {
	h := NewHolders()
	h.Add("p", Current{Assigned: work("0-0", "")})
	next := Current{State: Stable}.Step("p", Target{2, work("", "0-0")}, nil, h)
	if next.State != Unreleased || !next.Assigned.Empty() {
		t.Errorf("%v", next)
	}
	next = Current{State: Stable}.Step("other", Target{2, work("", "0-0")}, nil, h)
	if next.State != Stable || !next.Assigned.SameTasks(work("", "0-0")) {
		t.Errorf("%v", next)
	}
}
