package metrics

import (
	"slices"
	"testing"

	"kserver/protocol/operations"
)

func TestStopVerdictNamesWhatWasNotChecked(t *testing.T) {
	v := stopVerdict(2)(&operations.Status{
		Nodes: []operations.Node{{ID: 2, SafeToStop: true}}, Health: operations.Health{Unchecked: []string{"heartbeats"}},
	})
	if !slices.Contains(v.remarks, "not checked: heartbeats") {
		t.Errorf("%+v", v)
	}
}

func TestVerdictWithoutReasonsStillFails(t *testing.T) {
	v := verdict{failures: []string{"secret"}, remarks: []string{"secret"}}.withoutReasons()
	if len(v.failures) == 0 || slices.Contains(slices.Concat(v.failures, v.remarks), "secret") {
		t.Errorf("%+v", v)
	}
}
