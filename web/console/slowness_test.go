package console

import (
	"testing"

	"kserver/client"
	"kserver/protocol/operations"
)

// A partition without a rate is idle only if nothing is missing.
func TestUnknownTrafficIsNotZero(t *testing.T) {
	var idle, cut client.Usage
	cut.Partitions = []operations.PartitionLoad{{Topic: operations.UsageOthers, Partition: -1}}
	for u, want := range map[*client.Usage]float64{&idle: 0, &cut: -1, {NotReported: []client.Unreported{{Broker: 2}}}: -1} {
		if got := partitionTraffic(*u).of(0).BytesIn; got != want {
			t.Errorf("%+v: %v", u, got)
		}
	}
}
