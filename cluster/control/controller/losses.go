package controller

import (
	"encoding/binary"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/protocol"
)

// This file records what a restart says about a broker's replicas; compare.go elects from that. The registration shows how
// the last run ended. Only the broker knows what has happened to single logs, so it reports their losses in the
// heartbeat that asks to be unfenced.

// doubt is what a replica may have lost.
type doubt int8

const (
	noDoubt   doubt = iota // its broker has shut down cleanly
	unproven               // its broker has crashed, and knows of no loss
	maybeLost              // it may have lost records
	emptied                // it has lost all
)

// reportsLosses is declared in a registration for which doubtAfter was less than maybeLost. When the response is lost, the
// broker registers again, and its previous epoch is then no longer that of the previous registration.
const reportsLosses = "reports.losses"

// doubtAfter returns the doubt about all replicas of a registering broker. Its evidence counts only if it is from the
// previous registration, old, which is nil if unknown. Kafka's brokers do not track their unsynced writes.
func doubtAfter(old *metadata.Broker, req *kmsg.BrokerRegistrationRequest) doubt {
	if old == nil {
		return maybeLost
	}
	_, reports := old.Declared(reportsLosses)
	repeated := reports && old.Incarnation == req.IncarnationID
	tag, _ := protocol.Tag(&req.UnknownTags, protocol.TagTrackedEpoch)
	tracked := len(tag) == 8 && int64(binary.BigEndian.Uint64(tag)) == old.Epoch
	switch {
	case req.PreviousBrokerEpoch == old.Epoch, repeated && !old.InDoubt():
		return noDoubt
	case repeated, tracked && !old.InControlledShutdown: // after a shutdown, a disk without the marker is probably an old copy
		return unproven
	}
	return maybeLost
}

// declared returns what the controller adds to the registration.
func (d doubt) declared() (features []metadata.FeatureRange) {
	if d < maybeLost {
		features = append(features, metadata.Declare(reportsLosses, 1))
	}
	if d > noDoubt {
		features = append(features, metadata.DeclareInDoubt())
	}
	return features
}

// doubtAllReplicas applies d to every replica of a broker. done is called when the changes are committed.
func (c *Controller) doubtAllReplicas(id int32, d doubt, done func(error)) {
	c.start(&operation{
		plan: func(image *metadata.MetadataImage) (changes []metadata.Record) {
			for t := range image.Topics() {
				for i, p := range t.Partitions {
					if len(p.Replicas) == 1 || !slices.Contains(p.Replicas, id) {
						continue
					}
					if pc := c.change(image, t, int32(i)); pc.doubt(id, d) {
						changes = pc.appendTo(changes)
					}
				}
			}
			if len(changes) > 0 {
				c.log.Warn("broker has no proof of a clean shutdown: its replicas lead only after a comparison of the logs",
					"broker", id, "partitions", len(changes))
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
		d := maybeLost
		if l.Extent == metadata.LostAll {
			d = emptied
		}
		if pc := c.change(image, t, l.Index); !planned[pc.id()] && pc.doubt(id, d) {
			planned[pc.id()] = true
			changes = pc.appendTo(changes)
			c.log.Warn("replica may have lost records and is removed from the ISR and ELR",
				"broker", id, "topic", t.Name, "partition", l.Index, "lost", l.Extent)
		}
	}
	return changes
}

// doubt moves the replica on broker id to the lists that d leaves it in (see compare.go). It returns false if no change is
// needed or the broker is the leader. Without the ELR feature there are no such lists, and the ISR becomes empty.
func (pc *partitionChange) doubt(id int32, d doubt) bool {
	if d > unproven {
		delete(pc.c.sessions.peek(id).departure.epochs, pc.id())
		if departed, ok := pc.c.sessions.departed[pc.id()]; ok && departed == id {
			delete(pc.c.sessions.departed, pc.id())
		}
	}
	inISR, inELR, known := slices.Contains(pc.ISR, id), slices.Contains(pc.ELR, id), slices.Contains(pc.LastKnownELR, id)
	if len(pc.Replicas) == 1 || pc.Leader == id || !inISR && !inELR && !(known && d == emptied) {
		return false
	}
	hasLists := elrEnabled(pc.image) || !inISR
	if d == unproven && !pc.comparable(id) || d < emptied && !hasLists && !pc.allComparable() && len(pc.ISR) == 1 {
		return false // no comparison could clear it
	}
	if pc.ISR = without(pc.ISR, id); d > unproven {
		pc.disqualify(id)
	}
	if d == emptied {
		pc.LastKnownELR = without(pc.LastKnownELR, id)
	} else if hasLists && !known {
		pc.LastKnownELR = append(slices.Clip(pc.LastKnownELR), id)
	}
	return true
}
