package controller

import (
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// AlterBalancer carries out an operator's request to the balancer. done gets nil when it is in effect.
// Repeating a request changes nothing.
func (c *Controller) AlterBalancer(timeout time.Duration, req operations.AlterBalancer, done func(*protocol.Error)) {
	var refused *protocol.Error
	c.execute(timeout, func(image *metadata.MetadataImage) (records []metadata.Record) {
		records, refused = planAlterBalancer(image, req)
		c.cfg.Executor.Post(c.nextTick)
		return records
	}, func(err error) {
		if err != nil {
			done(asError(err))
			return
		}
		done(refused)
	})
}

func planAlterBalancer(image *metadata.MetadataImage, req operations.AlterBalancer) (records []metadata.Record, err *protocol.Error) {
	own := balancerNotesOf(image)
	switch {
	case image.KServerVersion() < 1:
		return nil, ErrBalancerLevel
	case (req.Action == operations.Unpin) != (len(req.Topics) > 0):
		return nil, protocol.Errorf(protocol.InvalidRequest, "The action %s, and no other, needs topics.", operations.Unpin)
	}
	switch req.Action {
	case operations.BalanceOnce:
		if !own.has(noteOnce) {
			records = append(records, own.set(noteOnce, ""))
		}
	case operations.StopBalancing:
		if own.has(noteOnce) {
			records = append(records, own.remove(noteOnce))
		}
	case operations.Unpin:
		for _, name := range slices.Compact(slices.Sorted(slices.Values(req.Topics))) {
			t, ok := image.Topic(name)
			if !ok {
				return nil, protocol.Errorf(protocol.UnknownTopicOrPartition, "The topic '%.*s' does not exist.", protocol.MaxTopicNameLength, name)
			}
			if n := notesOf(image, t); n.has(notePinned) {
				records = append(records, n.remove(notePinned))
			}
		}
	default:
		return nil, protocol.Errorf(protocol.InvalidRequest, "Unknown action %.40q.", req.Action)
	}
	return records, nil
}

// ErrBalancerLevel refuses to let the balancer move replicas below kserver.version 1.
var ErrBalancerLevel = protocol.Errorf(protocol.InvalidRequest,
	"The balancer needs %s=1. When all nodes run this release, run: kserver cluster features kserver.version=1", metadata.KServerFeature)
