package controller

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/protocol"
)

// sessions tracks the brokers that send heartbeats to this controller. A broker that sends none for
// its sessionTimeout is fenced, and its partitions get new leaders.
type sessions struct {
	heard   map[int32]time.Time // time of the last heartbeat, by broker, on the Controller.awake clock
	timings map[int32]heartbeatTiming
	// unanswered counts, by broker, the heartbeats whose responses are waiting for a commit.
	unanswered map[int32]int
	// published is the metadata offset visible to each broker's requests, from its last heartbeat.
	published map[int32]int64
	// left holds, for each broker in controlled shutdown, the offset of the last change that moved a
	// partition away from it.
	left    map[int32]int64
	stop    func() // cancels the next session check
	leaders leaderReturns
	changed time.Time // when a broker was last fenced or unfenced, on the Controller.awake clock
	// repaired is true once repairInherited has run.
	repaired bool
	// replaced holds, by broker, the incarnation that a newer registration displaced.
	replaced map[int32]metadata.UUID
	// stalled is true for a broker whose last heartbeat reported a hung disk. Such a broker cannot join an ISR.
	stalled map[int32]bool
	// damage holds the damaged replicas from each broker's last heartbeat, until the broker is fenced.
	damage map[int32]map[metadata.PartitionID]metadata.DamageReport
	// usage holds the last report of each broker's disk use. usageReports counts the reports.
	usage        map[int32]*metadata.Usage
	usageReports int64
	// dirs holds the state of the log directories in each broker's last heartbeat.
	dirs map[int32]dirsReport
}

// startSessions gives every unfenced broker a full session timeout to find this controller.
func (c *Controller) startSessions() {
	c.sessions = sessions{
		leaders: leaderReturns{checked: c.cfg.Clock.Now(), recent: map[metadata.PartitionID]leaderReturn{}},
		changed: c.awake.Now(), heard: map[int32]time.Time{}, unanswered: map[int32]int{},
		published: map[int32]int64{}, left: map[int32]int64{}, replaced: map[int32]metadata.UUID{}, timings: map[int32]heartbeatTiming{},
		stalled: map[int32]bool{}, usage: map[int32]*metadata.Usage{}, dirs: map[int32]dirsReport{},
		damage: map[int32]map[metadata.PartitionID]metadata.DamageReport{},
	}
	for _, b := range c.draft.Brokers() {
		if !b.Fenced {
			c.sessions.heard[b.ID] = c.awake.Now()
		}
	}
	c.nextSessionCheck()
}

func (c *Controller) stopSessions() {
	if c.sessions.stop != nil {
		c.sessions.stop()
	}
	c.awake.Stop()
	c.sessions = sessions{}
}

// Heard tells the controller when a broker was last heard from, before this controller became active.
// The broker's session then counts from that time. At least half of the session timeout remains, so
// that a broker that had no controller for a while can find this controller.
func (c *Controller) Heard(id int32, at time.Time) {
	c.cfg.Executor.Post(func() {
		at := c.awake.Now().Add(at.Sub(c.cfg.Clock.Now()))
		last, ok := c.sessions.heard[id]
		if !ok || c.epoch == 0 || id == c.localBroker() || !at.Before(last) {
			return
		}
		b, ok := c.draft.Broker(id)
		if !ok {
			return
		}
		if earliest := last.Add(-c.sessionTimeout(b) / 2); at.Before(earliest) {
			at = earliest
		}
		c.sessions.heard[id] = at
		c.nextSessionCheck()
	})
}

// nextSessionCheck schedules a session check for the earliest time at which a session can expire. It
// schedules none if the local broker is the only broker.
func (c *Controller) nextSessionCheck() {
	c.nextTick()
	if c.sessions.stop != nil {
		c.sessions.stop()
		c.sessions.stop = nil
	}
	if isOnlyBroker(c.draft, c.localBroker()) {
		return
	}
	c.awake.Watch(c.cfg.SessionTimeout / 3)
	now, next := c.awake.Now(), c.cfg.SessionTimeout
	for _, b := range c.draft.Brokers() {
		if !b.Fenced && b.ID != c.localBroker() {
			next = min(next, c.sessions.heard[b.ID].Add(c.sessionTimeout(b)).Sub(now))
		}
	}
	epoch := c.epoch
	c.sessions.stop = c.cfg.Clock.AfterFunc(max(next, time.Millisecond), func() {
		c.cfg.Executor.Post(func() {
			if c.epoch == epoch {
				c.fenceExpired()
				c.repairInherited()
				c.retireMisregistered()
				c.nextSessionCheck()
			}
		})
	})
}

// fenceExpired fences the brokers whose session has expired.
func (c *Controller) fenceExpired() {
	now := c.awake.Now()
	for _, b := range c.draft.Brokers() {
		if c.sessions.unanswered[b.ID] > 0 {
			c.sessions.heard[b.ID] = now
		}
		if heard, ok := c.sessions.heard[b.ID]; !b.Fenced && b.ID != c.localBroker() && (!ok || now.Sub(heard) >= c.sessionTimeout(b)) {
			if c.cfg.Blocked() { // the heartbeat may have arrived, but this node cannot read it yet
				c.sessions.heard[b.ID] = now
				c.cfg.HandOver()
				continue
			}
			c.log.Warn("fencing broker: its session has expired", "broker", b.ID, "for", now.Sub(heard))
			c.fence(b.ID, b.Epoch, c.logFailure("fence a broker"))
		}
	}
}

// repairInherited runs the elections that the previous controller did not finish, or that its configs
// did not allow. It runs once, at the first session check, when live brokers have sent a heartbeat.
func (c *Controller) repairInherited() {
	if c.epoch != 0 && !c.sessions.repaired {
		c.sessions.repaired = true
		c.repairAll()
	}
}

// holdSession keeps a broker's session alive until release is called, on any goroutine. A broker sends its next
// heartbeat only after the response to the last one, so a slow commit must not expire its session.
func (c *Controller) holdSession(id int32) (release func()) {
	c.sessions.unanswered[id]++
	epoch := c.epoch
	return func() {
		now := c.awake.Now()
		c.cfg.Executor.Post(func() {
			if c.epoch != epoch {
				return
			}
			c.sessions.unanswered[id]--
			if heard, ok := c.sessions.heard[id]; ok && heard.Before(now) {
				c.sessions.heard[id] = now
			}
		})
	}
}

// Unreachable reports that a broker has closed its connections and refuses new ones. The broker is
// fenced without waiting for its session to expire. epoch is the broker epoch that was probed; the
// call is ignored if the broker has registered again since.
func (c *Controller) Unreachable(id int32, epoch int64) {
	c.cfg.Executor.Post(func() {
		if c.epoch == 0 || id == c.localBroker() {
			return
		}
		if b, ok := c.draft.Broker(id); ok && b.Epoch == epoch && !b.Fenced {
			c.log.Warn("fencing broker: it is unreachable", "broker", id)
			c.fence(id, b.Epoch, c.logFailure("fence a broker"))
		}
	})
}

func (c *Controller) fence(id int32, epoch int64, done func(error)) {
	delete(c.sessions.heard, id)
	delete(c.sessions.left, id)
	delete(c.sessions.usage, id)
	delete(c.sessions.damage, id)
	c.changeFence(id, epoch, true, done)
}

// changeFence fences or unfences a broker, unless it has registered again in the meantime.
func (c *Controller) changeFence(id int32, epoch int64, fenced bool, done func(error)) {
	c.sessions.changed = c.awake.Now()
	c.changeBroker(func(image *metadata.MetadataImage) metadata.Record {
		if b, ok := image.Broker(id); !ok || b.Epoch != epoch || b.Fenced == fenced {
			return nil
		}
		return &metadata.BrokerRegistrationChangeRecord{ID: id, Epoch: epoch, Fenced: &fenced}
	}, done)
}

// heartbeat handles BrokerHeartbeat (key 63). It renews the session, unfences a broker that has caught
// up with its own registration record, and drives controlled shutdown.
func (c *Controller) heartbeat(req *kmsg.BrokerHeartbeatRequest, done func(*kmsg.BrokerHeartbeatResponse)) {
	resp := kmsg.NewPtrBrokerHeartbeatResponse()
	if c.epoch == 0 {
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
	c.recordHeartbeat(b)
	c.recordUsage(req)
	c.sessions.heard[b.ID], c.sessions.published[b.ID] = c.awake.Now(), req.CurrentMetadataOffset
	resp.IsCaughtUp = req.CurrentMetadataOffset >= b.Epoch
	resp.IsFenced = b.Fenced
	after := func(fenced bool) func(error) {
		release := c.holdSession(b.ID)
		return func(err error) {
			release()
			if resp.IsFenced = fenced; err != nil {
				resp.ErrorCode = int16(protocol.CodeOf(err))
			}
			done(resp)
		}
	}
	c.sessions.dirs[b.ID] = dirsIn(req)
	dirs := onlineDirs(b, req.OfflineLogDirs)
	demoted := c.demoteStalled(b, req)
	c.handleDamage(b, req)
	if c.epoch == 0 { // a proposal failed and the controller resigned
		resp.ErrorCode = int16(protocol.NotController)
		done(resp)
		return
	}
	switch {
	case req.WantShutdown && (b.Fenced || b.InControlledShutdown && c.replaced(b.ID)):
		resp.ShouldShutdown = true
		if b.Fenced {
			delete(c.sessions.heard, b.ID) // this is its last heartbeat
			break
		}
		c.fence(b.ID, b.Epoch, after(true))
		return
	case req.WantShutdown && !b.InControlledShutdown:
		c.log.Info("broker in controlled shutdown: moving its partition leadership to other brokers", "broker", b.ID)
		c.changeBroker(func(image *metadata.MetadataImage) metadata.Record {
			if now, ok := image.Broker(b.ID); !ok || now.Epoch != b.Epoch || now.InControlledShutdown {
				return nil
			}
			return &metadata.BrokerRegistrationChangeRecord{ID: b.ID, Epoch: b.Epoch, InControlledShutdown: true}
		}, after(false))
		if c.epoch != 0 {
			c.sessions.left[b.ID] = c.draft.Version
		}
		return
	case req.WantFence && !b.Fenced && !demoted:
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
	case b.Fenced && !req.WantFence && resp.IsCaughtUp:
		c.log.Info("broker unfenced", "broker", b.ID)
		c.changeFence(b.ID, b.Epoch, false, after(false))
		return
	}
	done(resp)
}

// recordUsage keeps the disk use that a heartbeat reports. It ignores a report that it cannot read,
// because nothing depends on one.
func (c *Controller) recordUsage(req *kmsg.BrokerHeartbeatRequest) {
	report, _ := protocol.Tag(&req.UnknownTags, protocol.TagUsage)
	if report == nil {
		return
	}
	if usage, err := metadata.DecodeUsage(report); err == nil {
		c.sessions.usage[req.BrokerID] = usage
		c.sessions.usageReports++
	}
}

// replaced reports whether a broker in controlled shutdown may exit: it leads no partition, and all
// active brokers have seen the leader changes.
func (c *Controller) replaced(id int32) bool {
	_, known := c.sessions.left[id]
	leads := leads(c.draft, id)
	if leads || !known { // another controller began the shutdown
		c.sessions.left[id] = c.draft.Version
	}
	for _, b := range c.draft.Brokers() {
		if b.Active() && c.sessions.published[b.ID] < c.sessions.left[id] {
			return false
		}
	}
	return !leads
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
