package handlers

import (
	"slices"
	"strings"
	"testing"

	"kserver/protocol/operations"
)

func TestNamePartitions(t *testing.T) {
	const most = operations.MaxPartitionLoads
	rows := func(n int, topic string, partition int32, in float64) []operations.PartitionLoad {
		row := operations.PartitionLoad{Topic: topic, Partition: partition, Broker: 1, Traffic: operations.Traffic{BytesIn: in}}
		return slices.Repeat([]operations.PartitionLoad{row}, n)
	}
	all := slices.Concat(rows(2, "secret", 7, 5), rows(most+2, "t", 0, 1), rows(1, "small", 0, 1))
	visible := strings.NewReplacer("secret", operations.UsageHidden).Replace
	for topic, want := range map[string][]operations.PartitionLoad{
		"":      slices.Concat(rows(most, "t", 0, 1), rows(1, operations.UsageHidden, -1, 10), rows(1, operations.UsageOthers, -1, 3)),
		"small": rows(1, "small", 0, 1),
	} {
		if got := namePartitions(all, topic, visible); !slices.Equal(got, want) {
			t.Errorf("topic %q: %d rows, ending in %v", topic, len(got), got[max(len(got)-3, 0):])
		}
	}
}
