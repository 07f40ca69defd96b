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
	brokers   map[int32]*brokerState
	leaders   leaderReturns
	inquiries map[metadata.PartitionID]*inquiry
	handovers uint32 // counts them
	// departed holds the witnesses that are not in the ELR (departures.go).
	departed map[metadata.PartitionID]int32
	// deferred counts the elections that had to wait for a broker. parked holds the requests that are to be planned again.
	deferred int
	parked   []*operation
	// inherited is the offset at which this controller became active.
	inherited int64
	// lastHeartbeat is of any broker. doubted is when this controller last may have been unable to hear them (silence.go).
	lastHeartbeat, doubted time.Time
	changed                time.Time // when a broker was last fenced or unfenced, on the Controller.awake clock
	// reconciled is true once reconcileInherited has run.
	reconciled bool
	// slow holds the disks and links that are slow or on probation.
	slow metadata.SlowSet
	// usage holds the last report of each broker's disk use. usageReports counts the reports.
	usage        map[int32]*metadata.Usage
	usageReports int64
}

// startSessions gives every unfenced broker a full session timeout to find this controller.
func (c *Controller) startSessions() {
	c.sessions = sessions{
		leaders: leaderReturns{checked: c.cfg.Clock.Now(), recent: map[metadata.PartitionID]leaderReturn{}},
		changed: c.awake.Now(), brokers: map[int32]*brokerState{}, usage: map[int32]*metadata.Usage{},
		inquiries: map[metadata.PartitionID]*inquiry{}, departed: map[metadata.PartitionID]int32{},
		inherited: c.draft.Version, lastHeartbeat: c.awake.Now(),
	}
	for _, b := range c.draft.Brokers() {
		if !b.Fenced {
			c.sessions.of(b.ID).session.heard = c.awake.Now()
		}
	}
	c.nextSessionCheck()
}

func (c *Controller) stopSessions() {
	c.sessionCheck.Stop()
	c.awake.Stop()
	parked := c.sessions.parked
	c.sessions = sessions{}
	for _, op := range parked {
		op.done(errNotController)
	}
}

// Heard tells the controller when a broker was last heard from, before this controller became active.
// The broker's session then counts from that time. At least half of the session timeout remains, so
// that a broker that had no controller for a while can find this controller.
func (c *Controller) Heard(id int32, at time.Time) {
	c.cfg.Executor.Post(func() {
		at := c.awake.Now().Add(at.Sub(c.cfg.Clock.Now()))
		last := c.sessions.peek(id).session.heard
		if last.IsZero() || c.epoch == 0 || id == c.localBroker() || !at.Before(last) {
			return
		}
		b, ok := c.draft.Broker(id)
		if !ok {
			return
		}
		if earliest := last.Add(-c.sessionTimeout(b) / 2); at.Before(earliest) {
			at = earliest
		}
		c.sessions.of(id).session.heard = at
		c.nextSessionCheck()
	})
}

// nextSessionCheck schedules a session check for the earliest time at which a session can expire. It
// schedules none if the local broker is the only broker.
func (c *Controller) nextSessionCheck() {
	if c.epoch == 0 { // a proposal failed and the controller resigned
		return
	}
	c.nextTick()
	c.sessionCheck.Stop()
	if isOnlyBroker(c.draft, c.localBroker()) {
		return
	}
	c.awake.Watch(c.cfg.SessionTimeout / 3)
	now, next := c.awake.Now(), c.cfg.SessionTimeout
	for _, b := range c.draft.Brokers() {
		if !b.Fenced && b.ID != c.localBroker() {
			next = min(next, c.sessionLeft(b, now))
		}
	}
	c.sessionCheck.Reset(max(next, time.Millisecond), func() {
		c.fenceExpired()
		c.reconcileInherited()
		c.retireMisregistered()
		c.nextSessionCheck()
	})
}

// fenceExpired fences the brokers whose session has expired.
func (c *Controller) fenceExpired() {
	now := c.awake.Now()
	c.doubtSelf(now)
	for _, b := range c.draft.Brokers() {
		if c.epoch == 0 { // a proposal failed and the controller resigned
			return
		}
		state := c.sessions.of(b.ID)
		if state.unanswered > 0 {
			state.session.heard = now
		}
		if heard := state.session.heard; !b.Fenced && b.ID != c.localBroker() && c.sessionLeft(b, now) <= 0 {
			if c.cfg.Blocked() { // the heartbeat may have arrived, but this node cannot read it yet
				state.session.heard = now
				c.cfg.HandOver()
				continue
			}
			c.log.Warn("fencing broker: its session has expired", "broker", b.ID, "for", now.Sub(heard))
			c.fence(b.ID, b.Epoch, c.logFailure("fence a broker"))
		}
	}
}

// reconcileInherited runs the elections that the previous controller did not finish, or that its configs
// did not allow. It runs once, at the first session check, when live brokers have sent a heartbeat.
func (c *Controller) reconcileInherited() {
	if c.epoch != 0 && !c.sessions.reconciled {
		c.sessions.reconciled = true
		c.reconcileAll()
	}
}

// holdSession keeps a broker's session alive until release is called, on any goroutine. A broker sends its next
// heartbeat only after the response to the last one, so a slow commit must not expire its session.
func (c *Controller) holdSession(id int32) (release func()) {
	state := c.sessions.of(id)
	state.unanswered++
	return func() {
		now := c.awake.Now()
		c.cfg.Executor.Post(func() {
			if state.unanswered--; state.session.open() && state.session.heard.Before(now) {
				state.session.heard = now
			}
		})
	}
}

func (c *Controller) fence(id int32, epoch int64, done func(error)) {
	c.sessions.of(id).session = brokerSession{}
	delete(c.sessions.usage, id)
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
func (c *Controller) heartbeat(req *kmsg.BrokerHeartbeatRequest, report *metadata.BrokerReport, done func(*kmsg.BrokerHeartbeatResponse)) {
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
	c.recordUsage(b.ID, report.Usage)
	state := c.sessions.of(b.ID)
	state.session.heard, state.published = c.awake.Now(), req.CurrentMetadataOffset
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
	dirs := onlineDirs(b, req.OfflineLogDirs)
	c.handleDirs(b, req, report)
	c.handleContacts(b, report.Contacts)
	c.doubtSuccessors(b.ID, report.Undrained)
	c.handleDrains(b, report.Drained)
	c.handleDamage(b, req, report)
	c.handleLogEnds(b, report.LogEnds)
	c.handlePace(b, report)
	c.handleStore(b, report.Store)
	c.handleLogins(b, report.Logins)
	c.sessions.slow.Encode(&resp.UnknownTags)
	metadata.EncodeLogEnds(&resp.UnknownTags, protocol.TagLogEnds, c.sessions.questionsFor(b.ID))
	if c.epoch == 0 { // a proposal failed and the controller resigned
		resp.ErrorCode = int16(protocol.NotController)
		done(resp)
		return
	}
	c.leaseFor(b, report).Encode(&resp.UnknownTags)
	switch {
	case req.WantShutdown && (b.Fenced || b.InControlledShutdown && c.replaced(b.ID)):
		resp.ShouldShutdown = true
		if b.Fenced {
			state.session.heard = time.Time{} // this is its last heartbeat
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
	case b.Fenced && (!req.WantFence || state.dirs.partlyStalled()) && resp.IsCaughtUp:
		c.log.Info("broker unfenced", "broker", b.ID)
		c.changeFence(b.ID, b.Epoch, false, after(false))
		return
	}
	done(resp)
}

// recordUsage keeps the disk use that a heartbeat reports. It ignores a report that it cannot read,
// because nothing depends on one.
func (c *Controller) recordUsage(broker int32, report []byte) {
	if report == nil {
		return
	}
	if usage, err := metadata.DecodeUsage(report); err == nil {
		c.sessions.usage[broker] = usage
		c.sessions.usageReports++
	}
}

// replaced reports whether a broker in controlled shutdown may exit: it leads no partition, and all
// active brokers have seen the leader changes.
func (c *Controller) replaced(id int32) bool {
	for _, b := range c.draft.Brokers() {
		if b.Active() && c.sessions.peek(b.ID).published < c.sessions.deposed(id) {
			return false
		}
	}
	return !leads(c.draft, id)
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
