package controller

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/elect"
	"kserver/cluster/metadata"
	"kserver/protocol"
)

// This file records what a restart says about a broker's replicas; package elect acts on it. The registration shows how
// the last run ended. Only the broker knows what has happened to single logs, so it reports their losses in the
// heartbeat that asks to be unfenced.

// doubtAfter returns the doubt about all replicas of a registering broker. Its evidence counts only if it is from the
// previous registration, old, which is nil if unknown. Kafka's brokers do not track their unsynced writes.
func doubtAfter(old *metadata.Broker, req *kmsg.BrokerRegistrationRequest) elect.Doubt {
	if old == nil {
		return elect.MaybeLost
	}
	// When the response is lost, the broker registers again, and its previous epoch is then not that of the previous registration.
	repeated := old.ReportsLosses() && old.Incarnation == req.IncarnationID
	tag, _ := protocol.Tag(&req.UnknownTags, protocol.TagTrackedEpoch)
	tracked := len(tag) == 8 && int64(binary.BigEndian.Uint64(tag)) == old.Epoch
	switch {
	case req.PreviousBrokerEpoch == old.Epoch, repeated && !old.InDoubt():
		return elect.NoDoubt
	case repeated, tracked && !old.InControlledShutdown: // after a shutdown, a disk without the marker is probably an old copy
		return elect.Unproven
	}
	return elect.MaybeLost
}

// declare returns what the controller adds to the registration.
func declare(d elect.Doubt) (features []metadata.FeatureRange) {
	if d < elect.MaybeLost {
		features = append(features, metadata.DeclareReportsLosses())
	}
	if d > elect.NoDoubt {
		features = append(features, metadata.DeclareInDoubt())
	}
	return features
}

// doubtAllReplicas applies d to the replicas of a broker that its notes do not clear. done is called after the commit.
func (c *Controller) doubtAllReplicas(id int32, d elect.Doubt, notes []metadata.SoleLeader, done func(error)) {
	c.start(&operation{
		plan: func(plan *elect.Plan) []metadata.Record {
			changes := plan.Restarted(id, d, notes)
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
		plan: func(plan *elect.Plan) []metadata.Record {
			if b, err := registered(plan.Image, req.BrokerID, req.BrokerEpoch); err != nil || !b.Fenced {
				return nil // the heartbeat will be rejected, or is a retry after a lost response
			}
			return c.planLosses(plan, req.BrokerID, report.Losses)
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
func (c *Controller) planLosses(plan *elect.Plan, id int32, losses []metadata.Loss) (changes []metadata.Record) {
	planned := map[metadata.PartitionID]bool{}
	for _, l := range losses {
		partition := metadata.PartitionID{TopicID: l.TopicID, Index: l.Index}
		t, p := plan.Image.Partition(partition)
		if p == nil || planned[partition] {
			continue
		}
		if change := plan.Loss(t, l.Index, id, l.Extent); change != nil {
			planned[partition], changes = true, append(changes, change)
			c.log.Warn("replica may have lost records",
				"broker", id, "topic", t.Name, "partition", l.Index, "lost", l.Extent)
		}
	}
	return changes
}
