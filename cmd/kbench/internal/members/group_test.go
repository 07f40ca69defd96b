package members

import (
	"strings"
	"testing"

	"kserver/internal/testkit/testport"
)

// TestSettled checks that a group is settled when every member has applied the newest assignment and all
// partitions are owned.
func TestSettled(t *testing.T) {
	for _, tt := range []struct {
		name  string
		holds []holding
		want  bool
	}{
		{"everybody has a part", []holding{{7, []int32{0, 1}}, {7, []int32{4, 2}}, {7, []int32{3}}}, true},
		{"no newer than before", []holding{{6, []int32{0, 1}}, {6, []int32{4, 2}}, {6, []int32{3}}}, false},
		{"one has not heard of it", []holding{{6, []int32{0, 1}}, {7, []int32{4, 2}}, {7, []int32{3}}}, false},
		{"a partition waits for its new owner", []holding{{7, []int32{0}}, {7, []int32{4, 2}}, {7, []int32{3}}}, false},
		{"a partition has two owners", []holding{{7, []int32{0, 1}}, {7, []int32{4, 1}}, {7, []int32{3}}}, false},
		{"a partition there is not", []holding{{7, []int32{0, 1}}, {7, []int32{4, 5}}, {7, []int32{3}}}, false},
		{"one has too many", []holding{{7, []int32{0, 1, 2}}, {7, []int32{4}}, {7, []int32{3}}}, false},
		{"one has none", []holding{{7, []int32{0, 1, 2}}, {7, []int32{4, 3}}, {7, nil}}, false},
	} {
		g := NewGroup(&Options{Partitions: 5})
		g.after = 6
		for _, h := range tt.holds {
			g.holds[new(member)] = h
		}
		if got := g.settled(tt.holds[len(tt.holds)-1].assignment); got != tt.want {
			t.Errorf("%s: settled %v", tt.name, got)
		}
	}
}

func TestProgress(t *testing.T) {
	g := NewGroup(&Options{Partitions: 5})
	g.holds[new(member)], g.holds[new(member)] = holding{3, []int32{0, 1}}, holding{4, []int32{2}}
	if got := g.progress(); !strings.Contains(got, "1 of 2 members have assignment 4, and 3 of 5 partitions") {
		t.Error(got)
	}
}

// TestJoinNobody checks that an unreachable coordinator causes an error instead of a wait.
func TestJoinNobody(t *testing.T) {
	g := NewGroup(&Options{Coordinator: testport.Address(t), Partitions: 5})
	if _, err := g.Join(t.Context(), 2); err == nil {
		t.Error("nobody listens, no error")
	}
	if err := g.Close(); err != nil {
		t.Error(err)
	}
}
