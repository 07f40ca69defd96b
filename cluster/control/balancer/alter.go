package balancer

import (
	"slices"

	"kserver/cluster/control/elect"
	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// Alter returns the records for an operator's request to the balancer. Only the action EvenTraffic has a report.
func (b *Balancer) Alter(changes *elect.Plan, req operations.AlterBalancer) (
	records []metadata.Record, report *operations.TrafficPlan, err *protocol.Error,
) {
	image := changes.Image
	own := image.BalancerNotes()
	switch {
	case !image.HasOwnFeatures():
		return nil, nil, ErrLevel
	case (req.Action == operations.Unpin) != (len(req.Topics) > 0):
		return nil, nil, protocol.Errorf(protocol.InvalidRequest, "The action %s, and no other, needs topics.", operations.Unpin)
	case (req.Action == operations.EvenTraffic) != (req.Measurement != nil):
		return nil, nil, protocol.Errorf(protocol.InvalidRequest, "The action %s, and no other, needs a measurement.", operations.EvenTraffic)
	}
	switch req.Action {
	case operations.BalanceOnce:
		if !own.Has(noteOnce) {
			records = append(records, own.Set(noteOnce, ""))
		}
	case operations.StopBalancing:
		if own.Has(noteOnce) {
			records = append(records, own.Remove(noteOnce))
		}
	case operations.Unpin:
		records, err = unpin(image, req.Topics)
	case operations.EvenTraffic:
		records, report, err = b.evenTraffic(changes, req.Measurement)
	default:
		err = protocol.Errorf(protocol.InvalidRequest, "Unknown action %.40q.", req.Action)
	}
	if req.ValidateOnly {
		records = nil
	}
	return records, report, err
}

// unpin returns the records that hand the replicas and the leaders of topics back to the balancer.
func unpin(image *metadata.MetadataImage, topics []string) (records []metadata.Record, _ *protocol.Error) {
	for _, name := range slices.Compact(slices.Sorted(slices.Values(topics))) {
		t, ok := image.Topic(name)
		if !ok {
			return nil, protocol.Errorf(protocol.UnknownTopicOrPartition, "The topic '%.*s' does not exist.", protocol.MaxTopicNameLength, name)
		}
		for _, note := range []string{notePinned, noteHeld} {
			if n := image.TopicNotes(t); n.Has(note) {
				records = append(records, n.Remove(note))
			}
		}
	}
	return records, nil
}

// ErrLevel refuses to let the balancer move replicas while the cluster lacks kserver's own features.
var ErrLevel = protocol.Errorf(protocol.InvalidRequest, "The balancer %s.", metadata.NeedsOwnFeatures)
