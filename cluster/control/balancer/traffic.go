package balancer

import (
	"cmp"
	"maps"
	"slices"

	"kserver/cluster/control/balancer/planner"
	"kserver/cluster/control/elect"
	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/protocol/operations"
)

const (
	// noteHeld marks a topic in which a leader was moved for its traffic. The balancer leaves all its leaders alone:
	// it would otherwise make up for that one by moving another back.
	noteHeld = "held"
	// maxRate is far above the bytes per second of any broker, and keeps sums from overflowing.
	maxRate = 1 << 40
)

// evenTraffic returns the records that give the preferred leadership of busy partitions to brokers with little
// traffic, and describes them. The elections follow as for any preferred leader.
func (b *Balancer) evenTraffic(changes *elect.Plan, m *operations.Measurement) (
	records []metadata.Record, report *operations.TrafficPlan, err *protocol.Error,
) {
	image := changes.Image
	if b.cfg.Settings == nil {
		return nil, nil, protocol.Errorf(protocol.InvalidRequest, "This controller has no balancer.")
	}
	if err := checkMeasurement(m); err != nil {
		return nil, nil, err
	}
	b.observeBrokers()
	cluster, measured, names := b.describeTraffic(image, m)
	result := planner.EvenTraffic(cluster, measured)

	report = &operations.TrafficPlan{Moves: []operations.LeaderMove{}, Unmovable: result.Unmovable}
	var total int64
	for _, id := range slices.Sorted(maps.Keys(result.Before)) {
		report.Brokers = append(report.Brokers, operations.BrokerTraffic{Broker: id, Before: result.Before[id], After: result.After[id]})
		total += result.Before[id]
	}
	mean := total / int64(max(1, len(result.Before)))
	if b.returning(image, names) > mean*planner.MinGainPercent/100 {
		return nil, nil, protocol.Errorf(protocol.PreferredLeaderNotAvailable, "Busy partitions are not led by their preferred leaders, "+
			"so the traffic will shift again. %s", cmp.Or(b.pause, "Try again in a minute, or see kserver partition elect --all."))
	}
	if result.Cause >= 0 {
		report.Cause = &names[result.Cause]
	}
	held := map[string]bool{}
	for _, move := range result.Moves {
		p, from := names[move.Partition], measured.Partitions[move.Partition].Leader
		report.Moves = append(report.Moves, operations.LeaderMove{PartitionRate: p, From: from, To: move.To[0]})
		t, _ := image.Topic(p.Topic)
		if !slices.Equal(move.From, move.To) {
			records = append(records, changes.BeginReassignment(t, p.Index, move.To))
		}
		if !held[t.Name] {
			held[t.Name], records = true, append(records, image.TopicNotes(t).Set(noteHeld, ""))
		}
	}
	return records, report, nil
}

// returning returns the traffic of the partitions whose leadership is due to return to a preferred leader.
func (b *Balancer) returning(image *metadata.MetadataImage, partitions []operations.PartitionRate) (rate int64) {
	for _, named := range partitions {
		t, _ := image.Topic(named.Topic)
		p := t.Partitions[named.Index]
		if p.Leader != image.PreferredLeaders(p, metadata.LeaderRacks(t.Configs))[0] && (b.cfg.ReturnsLeaders || b.pause != "") {
			rate += named.Rate
		}
	}
	return rate
}

func checkMeasurement(m *operations.Measurement) *protocol.Error {
	if len(m.Partitions) > operations.MaxPartitionLoads {
		return protocol.Errorf(protocol.InvalidRequest, "A measurement has at most %d partitions.", operations.MaxPartitionLoads)
	}
	rates, seen := slices.Collect(maps.Values(m.Fixed)), map[operations.Partition]bool{}
	for _, p := range m.Partitions {
		rates, seen[p.Partition] = append(rates, p.Rate), true
	}
	if len(seen) < len(m.Partitions) || slices.ContainsFunc(rates, func(rate int64) bool { return rate < 0 || rate > maxRate }) {
		return protocol.Errorf(protocol.InvalidRequest, "The measurement names a partition twice, or has an impossible rate.")
	}
	return nil
}

// describeTraffic converts a measurement to the planner's types. It leaves out the partitions that have been deleted
// or have lost their leader since. names is parallel to the others.
func (b *Balancer) describeTraffic(image *metadata.MetadataImage, m *operations.Measurement) (
	cluster planner.Cluster, measured planner.Traffic, names []operations.PartitionRate,
) {
	cluster.Brokers, measured.Fixed = slices.Clone(b.situation.brokers), m.Fixed
	for i, broker := range cluster.Brokers {
		if broker.State == planner.Active && b.cfg.Evidence.Slow().Has(broker.ID) { // it would not be elected
			cluster.Brokers[i].State = planner.Closed
		}
	}
	for _, named := range m.Partitions {
		t, ok := image.Topic(named.Topic)
		if !ok || named.Index < 0 || int(named.Index) >= len(t.Partitions) || t.Partitions[named.Index].Leader == metadata.NoLeader {
			continue
		}
		p := t.Partitions[named.Index]
		cluster.Partitions = append(cluster.Partitions, planner.Partition{
			Topic: t.Name, Replicas: p.Replicas, InSync: len(p.ISR), LeaderRacks: metadata.LeaderRacks(t.Configs),
			Pin: b.situation.pinOf(t, image.TopicNotes(t), named.Index),
		})
		measured.Partitions, names = append(measured.Partitions, planner.Flow{Leader: p.Leader, Rate: named.Rate}), append(names, named)
	}
	return cluster, measured, names
}

// releaseAll returns the records that let the balancer choose the leaders of all topics again.
func releaseAll(image *metadata.MetadataImage) (records []metadata.Record) {
	for t := range image.Topics() {
		if n := image.TopicNotes(t); n.Has(noteHeld) {
			records = append(records, n.Remove(noteHeld))
		}
	}
	return records
}
