package controller

import (
	"encoding/binary"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/protocol"
)

// A replica that has lost records must not be elected: the others would truncate theirs. Only its broker
// knows what happened on its disks, so the broker reports its losses in the heartbeat that asks to be
// unfenced. Where that report cannot be relied on, all its replicas count as possibly short.

// mayHideLosses reports whether a broker that registers may have lost records that it will not report.
// That is so unless its last registration ended in a clean stop, or it has tracked how it wrote under that
// one. Kafka's brokers and earlier releases track nothing. old is that registration, nil if it is not known.
func mayHideLosses(old *metadata.Broker, req *kmsg.BrokerRegistrationRequest) bool {
	if old == nil {
		return true
	}
	tag, _ := protocol.Tag(&req.UnknownTags, protocol.TagTrackedEpoch)
	tracked := len(tag) == 8 && int64(binary.BigEndian.Uint64(tag)) == old.Epoch
	return !tracked && req.PreviousBrokerEpoch != old.Epoch
}

// suspectAll treats every replica of a broker as possibly short. done hears when that is committed.
func (c *Controller) suspectAll(id int32, done func(error)) {
	c.start(&operation{
		plan: func(image *metadata.MetadataImage) (changes []metadata.Record) {
			for t := range image.Topics() {
				for i := range t.Partitions {
					if change := afterLoss(image, t, int32(i), id, false); change != nil {
						changes = append(changes, change)
					}
				}
			}
			if len(changes) > 0 {
				c.log.Warn("a broker cannot tell which records it has lost: its replicas leave the ELR", "broker", id, "partitions", len(changes))
			}
			return changes
		},
		done: done,
	})
}

// takeLosses commits the report in a heartbeat, and then answers the rest of the heartbeat. So every
// answer without an error tells the broker that it may forget its evidence.
func (c *Controller) takeLosses(req *kmsg.BrokerHeartbeatRequest, done func(*kmsg.BrokerHeartbeatResponse)) {
	report, found := protocol.Tag(&req.UnknownTags, protocol.TagLosses)
	if !found {
		c.heartbeat(req, done)
		return
	}
	refuse := func(code protocol.ErrorCode) {
		resp := kmsg.NewPtrBrokerHeartbeatResponse()
		resp.ErrorCode = int16(code)
		done(resp)
	}
	losses, err := metadata.DecodeLosses(report)
	if err != nil {
		refuse(protocol.InvalidRequest)
		return
	}
	c.start(&operation{
		plan: func(image *metadata.MetadataImage) []metadata.Record {
			if b, err := registered(image, req.BrokerID, req.BrokerEpoch); err != nil || !b.Fenced {
				return nil // the heartbeat is refused, or repeats one whose answer was lost
			}
			return c.planLosses(image, req.BrokerID, losses)
		},
		done: func(err error) {
			if err != nil {
				refuse(protocol.CodeOf(err))
				return
			}
			c.cfg.Executor.Post(func() { c.heartbeat(req, done) })
		},
	})
}

// planLosses lists the changes that a broker's report needs. Partitions that are gone are skipped.
func (c *Controller) planLosses(image *metadata.MetadataImage, id int32, losses []metadata.Loss) (changes []metadata.Record) {
	planned := map[*metadata.Partition]bool{}
	for _, l := range losses {
		t, ok := image.TopicByID(l.TopicID)
		if !ok || l.Index < 0 || int(l.Index) >= len(t.Partitions) || planned[t.Partitions[l.Index]] {
			continue
		}
		if change := afterLoss(image, t, l.Index, id, l.Empty); change != nil {
			planned[t.Partitions[l.Index]] = true
			changes = append(changes, change)
			c.log.Warn("a replica may have lost records and leaves the ISR and ELR: without another candidate, the partition "+
				"needs an unclean election", "broker", id, "topic", t.Name, "partition", l.Index, "empty", l.Empty)
		}
	}
	return changes
}

// afterLoss returns the change of a partition whose replica on a broker that does not lead it is empty or
// possibly short; nil for none.
//
// A possibly short replica stays if it is the last candidate: no other is known to have more. Otherwise it
// moves to the last known ELR. An empty replica always leaves. If it was the last candidate, the last known
// ELR takes its place; without one only an unclean election helps, and see emptied.
func afterLoss(image *metadata.MetadataImage, t *metadata.Topic, index, id int32, empty bool) *metadata.PartitionChangeRecord {
	p := t.Partitions[index]
	inISR, inELR, wasKnown := slices.Contains(p.ISR, id), slices.Contains(p.ELR, id), slices.Contains(p.LastKnownELR, id)
	if len(p.Replicas) == 1 || p.Leader == id || !inISR && !inELR && !(empty && wasKnown) {
		return nil
	}
	other := func(o int32) bool { return o != id && slices.Contains(p.Replicas, o) }
	isr, elr, known := selected(p.ISR, other), selected(p.ELR, other), selected(p.LastKnownELR, other)
	last := !slices.ContainsFunc(slices.Concat(isr, elr), func(o int32) bool {
		_, registered := image.Broker(o)
		return registered
	})
	switch {
	case last && !empty, emptied(p, id):
		return nil
	case last && len(known) > 0:
		elr = known
	case !empty || len(isr)+len(elr) == 0:
		known = append(known, id)
	}
	change := &metadata.PartitionChangeRecord{TopicID: t.ID, Index: index}
	if inISR {
		change.ISR = isr
	}
	if keepsEligible(image) || inELR {
		change.ELR, change.LastKnownELR = elr, known
	}
	return change
}

// emptied reports whether a replica was the last candidate of p and has lost all its records.
func emptied(p *metadata.Partition, id int32) bool {
	return len(p.ISR)+len(p.ELR) == 0 && slices.Equal(p.LastKnownELR, []int32{id})
}
