package balancer

import (
	"slices"

	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// Alter returns the records for an operator's request to the balancer.
func Alter(image *metadata.MetadataImage, req operations.AlterBalancer) (records []metadata.Record, err *protocol.Error) {
	own := image.BalancerNotes()
	switch {
	case image.KServerVersion() < 1:
		return nil, ErrLevel
	case (req.Action == operations.Unpin) != (len(req.Topics) > 0):
		return nil, protocol.Errorf(protocol.InvalidRequest, "The action %s, and no other, needs topics.", operations.Unpin)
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
		for _, name := range slices.Compact(slices.Sorted(slices.Values(req.Topics))) {
			t, ok := image.Topic(name)
			if !ok {
				return nil, protocol.Errorf(protocol.UnknownTopicOrPartition, "The topic '%.*s' does not exist.", protocol.MaxTopicNameLength, name)
			}
			if n := image.TopicNotes(t); n.Has(notePinned) {
				records = append(records, n.Remove(notePinned))
			}
		}
	default:
		return nil, protocol.Errorf(protocol.InvalidRequest, "Unknown action %.40q.", req.Action)
	}
	return records, nil
}

// ErrLevel refuses to let the balancer move replicas below kserver.version 1.
var ErrLevel = protocol.Errorf(protocol.InvalidRequest,
	"The balancer needs %s=1. When all nodes run this release, run: kserver cluster features kserver.version=1", metadata.KServerFeature)
