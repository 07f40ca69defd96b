package client

import (
	"fmt"
	"testing"

	"kserver/protocol/operations"
)

func sampleOf(partitions ...operations.PartitionLoad) Usage {
	return Usage{Usage: operations.Usage{Brokers: make([]operations.BrokerLoad, 2), Partitions: partitions}}
}

func loadOf(topic string, partition, broker int32, in, out, inRack float64) operations.PartitionLoad {
	return operations.PartitionLoad{
		Topic: topic, Partition: partition, Broker: broker, Traffic: operations.Traffic{BytesIn: in, BytesOut: out}, BytesOutInRack: inRack,
	}
}

func TestMeasureSeparatesWhatFollowsTheLeader(t *testing.T) {
	m := Measure([]Usage{
		sampleOf(loadOf("t", 0, 1, 100, 300, 100), loadOf("t", 0, 2, 0, 100, 100), loadOf(operations.UsageHidden, -1, 1, 40, 0, 0)),
		sampleOf(loadOf("t", 0, 2, 100, 0, 0)),
	})
	if got := fmt.Sprint(m); got != "{[{{t 0} 200}] map[1:70 2:50]}" {
		t.Error(got)
	}
}

func TestMeasureNamesTheHotBrokersPartitionsFirst(t *testing.T) {
	u := sampleOf(loadOf("large", 0, 2, 500, 0, 0))
	for i := range int32(operations.MaxPartitionLoads) {
		u.Partitions = append(u.Partitions, loadOf("small", i, 1, 1, 0, 0))
	}
	if m := Measure([]Usage{u}); len(m.Partitions) != operations.MaxPartitionLoads || m.Fixed[2] != 500 {
		t.Errorf("%d partitions, and %v", len(m.Partitions), m.Fixed)
	}
}
