package main

import (
	"strings"
	"testing"

	"kserver/cluster/control/recovery"
)

func TestPlanNamesSilentBrokers(t *testing.T) {
	t.Parallel()
	answered := &recovery.Position{End: 9}
	plan := &recovery.Plan{Node: 1, Source: 1, Lost: []int32{2}, Nodes: []recovery.Node{
		{ID: 1, Voter: true, Position: answered}, {ID: 2, Voter: true}, {ID: 4, Position: answered}, {ID: 5}, {ID: 6},
	}}
	var out strings.Builder
	const want = "did not answer: 5, 6. Their logs were not compared"
	if err := printRecovery(&out, plan); err != nil || !strings.Contains(out.String(), want) {
		t.Errorf("%v, want %q in:\n%s", err, want, &out)
	}
}
