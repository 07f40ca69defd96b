package controller

import (
	"encoding/binary"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/protocol"
)

// A replica that has lost records must not be elected, because the followers would truncate their logs
// to match. Only the broker knows what happened to its disks, so it reports its losses in the
// heartbeat that asks to be unfenced. If that report is not reliable, the controller assumes that all
// replicas of the broker may have lost records.

// reportsLosses is declared in a registration if mayHideLosses was false for it. When the response is lost, the
// broker registers again, and its previous epoch is then no longer that of the previous registration.
const reportsLosses = "reports.losses"

// mayHideLosses reports whether a registering broker may have lost records that it will not report.
// This is true unless the broker shut down cleanly, or tracked its writes, under its previous
// registration. Kafka brokers and earlier releases do not track writes. old is the previous
// registration, or nil if unknown.
func mayHideLosses(old *metadata.Broker, req *kmsg.BrokerRegistrationRequest) bool {
	if old == nil {
		return true
	}
	if _, reports := old.Declared(reportsLosses); reports && old.Incarnation == req.IncarnationID {
		return false
	}
	tag, _ := protocol.Tag(&req.UnknownTags, protocol.TagTrackedEpoch)
	tracked := len(tag) == 8 && int64(binary.BigEndian.Uint64(tag)) == old.Epoch
	return !tracked && req.PreviousBrokerEpoch != old.Epoch
}

// suspectAllReplicas treats every replica of a broker as if it may have lost records. done is called when the
// changes are committed.
func (c *Controller) suspectAllReplicas(id int32, done func(error)) {
	c.start(&operation{
		plan: func(image *metadata.MetadataImage) (changes []metadata.Record) {
			for t := range image.Topics() {
				for i := range t.Partitions {
					if pc := c.change(image, t, int32(i)); pc.afterLoss(id, metadata.LostPerhaps) {
						changes = pc.appendTo(changes)
					}
				}
			}
			if len(changes) > 0 {
				c.log.Warn("broker may have lost records of any partition: removing its replicas from the ELR", "broker", id, "partitions", len(changes))
			}
			return changes
		},
		done: done,
	})
}

// commitLosses commits the loss report of a heartbeat, and then handles the rest of the heartbeat.
// After any successful response, the broker can therefore discard its own record of the losses.
func (c *Controller) commitLosses(req *kmsg.BrokerHeartbeatRequest, done func(*kmsg.BrokerHeartbeatResponse)) {
	refuse := func(code protocol.ErrorCode) {
		resp := kmsg.NewPtrBrokerHeartbeatResponse()
		resp.ErrorCode = int16(code)
		done(resp)
	}
	report, err := metadata.DecodeBrokerReport(&req.UnknownTags)
	if err != nil {
		refuse(protocol.InvalidRequest)
		return
	}
	if len(report.Losses) == 0 {
		c.heartbeat(req, &report, done)
		return
	}
	c.start(&operation{
		plan: func(image *metadata.MetadataImage) []metadata.Record {
			if b, err := registered(image, req.BrokerID, req.BrokerEpoch); err != nil || !b.Fenced {
				return nil // the heartbeat will be rejected, or is a retry after a lost response
			}
			return c.planLosses(image, req.BrokerID, report.Losses)
		},
		done: func(err error) {
			if err != nil {
				refuse(protocol.CodeOf(err))
				return
			}
			c.cfg.Executor.Post(func() { c.heartbeat(req, &report, done) })
		},
	})
}

// planLosses returns the partition changes for a broker's loss report. It skips deleted partitions.
func (c *Controller) planLosses(image *metadata.MetadataImage, id int32, losses []metadata.Loss) (changes []metadata.Record) {
	planned := map[metadata.PartitionID]bool{}
	for _, l := range losses {
		t, ok := image.TopicByID(l.TopicID)
		if !ok || l.Index < 0 || int(l.Index) >= len(t.Partitions) {
			continue
		}
		if pc := c.change(image, t, l.Index); !planned[pc.id()] && pc.afterLoss(id, l.Extent) {
			planned[pc.id()] = true
			changes = pc.appendTo(changes)
			c.log.Warn("replica may have lost records and is removed from the ISR and ELR: without another candidate, the partition "+
				"needs an unclean election", "broker", id, "topic", t.Name, "partition", l.Index, "lost", l.Extent)
		}
	}
	return changes
}

// afterLoss handles a replica on broker id that is empty or may have lost records. It returns false if no change
// is needed or the broker is the leader.
//
// A replica that may have lost records stays if it is the last leader candidate, because no other
// replica is known to have more. Otherwise it moves to the last known ELR. One that has lost its newest records
// always does: only a comparison of the logs can tell which is the best. An empty replica always
// leaves the ISR and ELR. If it was the last candidate, the last known ELR becomes the ELR; if that is
// empty too, the partition needs an unclean election (see lastCandidateEmptied).
func (pc *partitionChange) afterLoss(id int32, extent metadata.LossExtent) bool {
	p, empty := pc.old, extent == metadata.LostAll
	inISR, inELR, wasKnown := slices.Contains(p.ISR, id), slices.Contains(p.ELR, id), slices.Contains(p.LastKnownELR, id)
	if len(p.Replicas) == 1 || p.Leader == id || !inISR && !inELR && !(empty && wasKnown) {
		return false
	}
	other := func(o int32) bool { return o != id && slices.Contains(p.Replicas, o) }
	others, known := selected(slices.Concat(p.ISR, p.ELR), other), selected(p.LastKnownELR, other)
	last := !slices.ContainsFunc(others, pc.registered)
	if last && extent == metadata.LostPerhaps || lastCandidateEmptied(p, id) {
		return false
	}
	if pc.disqualify(id); !elrEnabled(pc.image) && !inELR {
		return true
	}
	switch {
	case empty && last && len(known) > 0:
		pc.ELR = known
	case !empty || len(others) == 0:
		known = append(known, id)
	}
	pc.LastKnownELR = known
	return true
}

// lastCandidateEmptied reports whether a replica was the last candidate of p and has lost all its records.
func lastCandidateEmptied(p *metadata.Partition, id int32) bool {
	return len(p.ISR)+len(p.ELR) == 0 && slices.Equal(p.LastKnownELR, []int32{id})
}
