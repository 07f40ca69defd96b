package controller

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/elect"
	"kserver/cluster/control/evidence"
	"kserver/cluster/metadata"
	"kserver/internal/clock"
	"kserver/protocol"
)

// heartbeat handles BrokerHeartbeat (key 63). It renews the session, unfences a broker that has caught
// up with its own registration record, and drives controlled shutdown.
func (c *Controller) heartbeat(req *kmsg.BrokerHeartbeatRequest, report *metadata.BrokerReport, done func(*kmsg.BrokerHeartbeatResponse)) {
	resp := kmsg.NewPtrBrokerHeartbeatResponse()
	if c.term == nil {
		resp.ErrorCode = int16(protocol.NotController)
		done(resp)
		return
	}
	b, err := registered(c.draft, req.BrokerID, req.BrokerEpoch)
	if err != nil {
		resp.ErrorCode = int16(err.Code)
		done(resp)
		return
	}
	c.actOn(b, report, c.evidence.Heartbeat(c.draft, b, req, report, len(c.parked) > 0))
	resp.IsCaughtUp, resp.IsFenced = req.CurrentMetadataOffset >= b.Epoch, b.Fenced
	c.cfg.Clocks.Record(b.ID, report.TimeMs)
	metadata.EncodeTime(&resp.UnknownTags, c.majorityMs())
	c.evidence.Slow().Encode(&resp.UnknownTags)
	if !b.Fenced { // until then it may not have opened its logs
		metadata.EncodeLogEnds(&resp.UnknownTags, protocol.TagLogEnds, c.evidence.QuestionsFor(b.ID))
	}
	c.evidence.GrantLease(c.draft, b, report).Encode(&resp.UnknownTags)
	after := func(fenced bool) func(error) {
		release := c.evidence.Hold(b.ID)
		return func(err error) {
			now := c.awake.Now()
			c.cfg.Executor.Post(func() { release(now) })
			if resp.IsFenced = fenced; err != nil {
				resp.ErrorCode = int16(protocol.CodeOf(err))
			}
			done(resp)
		}
	}
	dirs := onlineDirs(b, req.OfflineLogDirs)
	switch {
	case req.WantShutdown && (b.Fenced || b.InControlledShutdown && c.evidence.AllKnowSuccessors(c.draft, b.ID) && !leads(c.draft, b.ID)):
		resp.ShouldShutdown = true
		if b.Fenced {
			c.evidence.Stopped(b.ID)
			break
		}
		c.fence(b.ID, b.Epoch, after(true))
		return
	case req.WantShutdown && !b.InControlledShutdown:
		c.log.Info("broker in controlled shutdown: moving its partition leadership to other brokers", "broker", b.ID)
		answer := after(false)
		c.changeBroker(func(image *metadata.MetadataImage) metadata.Record {
			if now, ok := image.Broker(b.ID); !ok || now.Epoch != b.Epoch || now.InControlledShutdown {
				return nil
			}
			return &metadata.BrokerRegistrationChangeRecord{ID: b.ID, Epoch: b.Epoch, InControlledShutdown: true}
		}, answer)
		return
	case req.WantFence && !b.Fenced && !c.keepsUnfenced(b):
		c.log.Warn("fencing broker at its own request", "broker", b.ID)
		c.fence(b.ID, b.Epoch, after(true))
		return
	case len(dirs) < len(b.LogDirs):
		c.log.Warn("broker has offline log directories: moving the leadership of their partitions to other brokers",
			"broker", b.ID, "online", len(dirs))
		c.changeBroker(func(image *metadata.MetadataImage) metadata.Record {
			if now, ok := image.Broker(b.ID); !ok || now.Epoch != b.Epoch {
				return nil
			}
			return &metadata.BrokerRegistrationChangeRecord{ID: b.ID, Epoch: b.Epoch, LogDirs: dirs}
		}, after(b.Fenced))
		return
	case req.Version >= 2 && c.draft.MetadataVersion() >= metadata.CordonedDirsLevel && !sameDirs(b.CordonedLogDirs, req.CordonedLogDirs):
		cordoned := make([]metadata.UUID, len(req.CordonedLogDirs))
		for i, d := range req.CordonedLogDirs {
			cordoned[i] = d
		}
		c.changeBroker(func(image *metadata.MetadataImage) metadata.Record {
			if now, ok := image.Broker(b.ID); !ok || now.Epoch != b.Epoch {
				return nil
			}
			return &metadata.BrokerRegistrationChangeRecord{ID: b.ID, Epoch: b.Epoch, CordonedLogDirs: cordoned}
		}, after(b.Fenced))
		return
	case b.Fenced && (!req.WantFence || c.evidence.Broker(b.ID).Dirs().PartlyStalled()) && resp.IsCaughtUp:
		c.log.Info("broker unfenced", "broker", b.ID)
		c.changeFence(b.ID, b.Epoch, false, after(false))
		return
	}
	done(resp)
}

// agreedMs returns the time to store for other nodes; see clock.Majority.Agreed.
func (c *Controller) agreedMs() int64 {
	now, majority := c.cfg.Clock.Now(), new(clock.Majority)
	if ms := c.majorityMs(); ms != 0 {
		majority.Set(clock.Reading{Time: time.UnixMilli(ms), Received: now})
	}
	return majority.Agreed(now).UnixMilli()
}

// majorityMs returns the time that most clocks have reached, or 0. Other voters need not be awaited: they have sent their times
// in the election.
func (c *Controller) majorityMs() int64 {
	sends := func(b *metadata.Broker) bool { return b.ID != c.cfg.NodeID && !b.RunsKafka() }
	return c.cfg.Clocks.MajorityMs(slices.ContainsFunc(c.draft.Brokers(), sends))
}

// actOn proposes the changes that follow from a broker's report.
func (c *Controller) actOn(b *metadata.Broker, report *metadata.BrokerReport, news evidence.News) {
	// This comes first, because any other plan may now complete a handover.
	c.carryOut("remove incomplete replicas from the ELR", func(plan *elect.Plan) []metadata.Record {
		return plan.DoubtSuccessors(b.ID, report.Undrained)
	})
	c.planAgain(news)
	c.carryOut("remove followers on a full disk from their ISRs", func(plan *elect.Plan) []metadata.Record {
		return plan.DropFollowers(b.ID, report.OutOfSpace)
	})
	if news.Refusals {
		c.fenceExited()
	}
	if news.Damage {
		c.handleDamage(b.ID, report.Damage)
	}
	c.handleStore(b, report.Store)
}

// keepsUnfenced reports whether a broker stays unfenced although it asks to be fenced because of its disks. Only a
// broker that hangs as a whole is fenced, and not if it is the last in an ISR: that would take the partition
// offline, or lose records in an unclean election.
func (c *Controller) keepsUnfenced(b *metadata.Broker) bool {
	dirs := c.evidence.Broker(b.ID).Dirs()
	if !dirs.Stalled.All {
		return dirs.PartlyStalled()
	}
	for t := range c.draft.Topics() {
		if b.Active() && slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return slices.Contains(p.ISR, b.ID) }) {
			return true
		}
	}
	return false
}

// onlineDirs returns the log directories of a broker, except those reported offline.
func onlineDirs(b *metadata.Broker, offline [][16]byte) []metadata.UUID {
	dirs := []metadata.UUID{}
	for _, d := range b.LogDirs {
		gone := false
		for _, o := range offline {
			gone = gone || metadata.UUID(o) == d
		}
		if !gone {
			dirs = append(dirs, d)
		}
	}
	return dirs
}

// sameDirs compares the cordoned log directories of a registration with those of a heartbeat.
func sameDirs(known []metadata.UUID, told [][16]byte) bool {
	return slices.EqualFunc(known, told, func(a metadata.UUID, b [16]byte) bool { return a == b })
}

// registered returns a broker's registration, or an error if the id is unknown or the epoch does not match.
func registered(image *metadata.MetadataImage, id int32, epoch int64) (*metadata.Broker, *protocol.Error) {
	b, ok := image.Broker(id)
	switch {
	case !ok:
		return nil, protocol.Errorf(protocol.BrokerIDNotRegistered, "Broker ID %d is not currently registered", id)
	case b.Epoch != epoch:
		return nil, protocol.Errorf(protocol.StaleBrokerEpoch, "Expected broker epoch %d, but got broker epoch %d", b.Epoch, epoch)
	}
	return b, nil
}
