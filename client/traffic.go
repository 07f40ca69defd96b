package client

import (
	"cmp"
	"maps"
	"slices"

	"kserver/protocol/operations"
)

// Measure returns the mean of samples of operations.ViewPartitions, each from all brokers. If there are too many partitions, it names
// those on the brokers above the mean first, and among them the busiest. The traffic of the others counts as fixed.
func Measure(samples []Usage) operations.Measurement {
	type flow struct {
		rate   float64
		broker int32 // the last that had any of it
	}
	flows, fixed, loads, total := map[operations.Partition]flow{}, map[int32]float64{}, map[int32]float64{}, 0.0
	for _, u := range samples {
		for _, p := range u.Partitions {
			all, stays := p.Bytes()/float64(len(samples)), p.BytesOutInRack/float64(len(samples))
			if name := (operations.Partition{Topic: p.Topic, Index: p.Partition}); p.Partition < 0 {
				stays = all
			} else if all > stays {
				flows[name] = flow{flows[name].rate + all - stays, p.Broker}
			}
			fixed[p.Broker], loads[p.Broker], total = fixed[p.Broker]+stays, loads[p.Broker]+all, total+all
		}
	}
	cool := func(f flow) int {
		if loads[f.broker]*float64(len(samples[0].Brokers)) > total {
			return 0
		}
		return 1
	}
	m := operations.Measurement{Fixed: map[int32]int64{}}
	for _, name := range slices.SortedFunc(maps.Keys(flows), func(a, b operations.Partition) int {
		return cmp.Or(cool(flows[a])-cool(flows[b]), cmp.Compare(flows[b].rate, flows[a].rate),
			cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index))
	}) {
		if f := flows[name]; len(m.Partitions) < operations.MaxPartitionLoads {
			m.Partitions = append(m.Partitions, operations.PartitionRate{Partition: name, Rate: int64(f.rate)})
		} else {
			fixed[f.broker] += f.rate
		}
	}
	for id, rate := range fixed {
		m.Fixed[id] = int64(rate)
	}
	return m
}
