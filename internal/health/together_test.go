package health

import (
	"slices"
	"strings"
	"testing"

	"kserver/protocol/operations"
)

func TestRisksTogether(t *testing.T) {
	on := func(minISR int, replicas ...int32) []Partition {
		return []Partition{{Leader: replicas[0], Replicas: replicas, ISR: replicas, MinISR: minISR}}
	}
	for _, c := range []struct {
		stop       []int32
		partitions []Partition
		hidden     int // replicas on each node
		want       string
	}{
		{[]int32{3, 4}, on(2, 1, 2, 3), 0, ""},
		{[]int32{3, 4}, on(1, 2, 3, 4), 0, ""},
		{[]int32{3, 4}, on(2, 2, 3, 4), 0, "below min.insync.replicas"},
		{[]int32{3, 4}, on(2, 3, 4), 0, "offline"},
		{[]int32{2, 3}, nil, 0, "1 of 3 voters"},
		{[]int32{3, 4}, nil, 1, "may not describe"},
	} {
		var s operations.Status
		for id := int32(1); id <= 4; id++ {
			s.Nodes = append(s.Nodes, operations.Node{
				ID: id, Up: true, Voter: id <= 3, AsBroker: operations.RoleUp, AsController: operations.RoleUp, Replicas: c.hidden,
			})
		}
		got := strings.Join(RisksTogether(&s, slices.Values(c.partitions), c.stop), "; ")
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

func TestOnlyControllerAndABroker(t *testing.T) {
	s := operations.Status{Nodes: []operations.Node{
		{ID: 1, Up: true, Voter: true, AsController: operations.RoleUp}, {ID: 2, Up: true, AsBroker: operations.RoleUp},
	}}
	if risks := RisksTogether(&s, slices.Values([]Partition{}), []int32{1, 2}); len(risks) != 1 {
		t.Errorf("risks: %q", risks)
	}
}
