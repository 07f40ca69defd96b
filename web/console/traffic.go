package console

import (
	"context"

	"kserver/client"
	"kserver/protocol/operations"
)

// traffic holds the byte rates of topics or of partitions. In the zero value, all are unknown.
type traffic[K comparable] struct {
	rates    map[K]operations.Traffic
	complete bool // what rates lacks is idle
}

// of returns rates of -1 if they are unknown.
func (t traffic[K]) of(key K) operations.Traffic {
	if rates, ok := t.rates[key]; ok || t.complete {
		return rates
	}
	return operations.Traffic{BytesIn: -1, BytesOut: -1}
}

// TopicTraffic returns the rates of all topics. They are unknown if any broker is missing.
func (c *connection) TopicTraffic(ctx context.Context, m *metadata) (traffic[string], error) {
	return c.traffic.Get(ctx, c.scaled(metadataAge), c.bulkWait(), func(ctx context.Context) (t traffic[string], _ error) {
		u, _ := c.readUsage(ctx, m, operations.DescribeUsage{})
		if len(u.NotReported) > 0 {
			return t, nil
		}
		t = traffic[string]{map[string]operations.Traffic{}, true}
		for _, r := range u.Top([]string{"topic"}, "bytes") {
			t.rates[r.Topic] = operations.Traffic{BytesIn: r.BytesIn, BytesOut: r.BytesOut}
			t.complete = t.complete && r.Topic != operations.UsageOthers
		}
		return t, nil
	})
}

// partitionTraffic adds up the rates of one topic's partitions.
func partitionTraffic(u client.Usage) traffic[int32] {
	t := traffic[int32]{map[int32]operations.Traffic{}, len(u.NotReported) == 0}
	for _, p := range u.Partitions {
		t.rates[p.Partition] = t.rates[p.Partition].Plus(p.Traffic)
		t.complete = t.complete && p.Topic != operations.UsageOthers
	}
	return t
}
