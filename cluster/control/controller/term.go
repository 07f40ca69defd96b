package controller

import (
	"time"

	"kserver/cluster/control/balancer"
	"kserver/cluster/control/elect"
	"kserver/cluster/control/evidence"
	"kserver/cluster/metadata"
	"kserver/internal/serial"
)

// tickInterval is the time between two reviews of the slow brokers and the preferred leaders.
const tickInterval = time.Second

// term is the state of the active controller. A term begins and ends only in a function of its own on the
// executor, so code that has found the controller active need not check again.
type term struct {
	epoch int32 // of the quorum
	// draft is the image with everything planned so far, committed or not. Its Version is the offset
	// of the last record planned.
	draft *metadata.MetadataImage
	// inFlight is the last proposal, until its outcome is known. It is nil when the whole draft is committed.
	inFlight *proposal
	// parked holds the operations whose plans were undecided.
	parked []*operation

	evidence *evidence.Tracker
	balancer *balancer.Balancer
	leaders  leaderReturns
	// removedVoters holds the nodes that have stopped being voters in this term.
	removedVoters map[int32]bool
	// fenceChanged is when a broker was last fenced or unfenced, on the Controller.awake clock.
	fenceChanged time.Time
	// grown is true if no topic has noteGrows. It spares growTopics the search.
	grown bool
	// reconciled is true once reconcileInherited has run.
	reconciled                     bool
	sessionCheck, tick, levelCheck serial.Timer
}

// Lead activates the controller. This node is the quorum leader in epoch, and image is the result of
// replaying the whole log.
func (c *Controller) Lead(epoch int32, image *metadata.MetadataImage) {
	c.cfg.Executor.Post(func() {
		if err := metadata.CheckMetadataVersion(image.MetadataVersion()); err != nil && image.MetadataVersion() != 0 {
			c.log.Error("unsupported metadata.version in the metadata log: this controller accepts no changes", "err", err)
			return
		}
		c.resign()
		c.log.Info("this node is the active controller", "epoch", epoch, "offset", image.Version)
		c.term = c.newTerm(epoch, image)
		c.nextSessionCheck()
		plan := c.newPlan()
		plan.InheritWaits()
		c.askBrokers(plan)
		c.write("write its initial metadata records", c.firstRecords(image)...)
		c.tierTopics(nil)
		c.releaseBrokers(nil)
		c.raiseOwnLevel()
	})
}

func (c *Controller) newTerm(epoch int32, image *metadata.MetadataImage) *term {
	timer := serial.Timer{Clock: c.cfg.Clock, Executor: c.cfg.Executor}
	t := &term{
		epoch: epoch, draft: image, fenceChanged: c.awake.Now(), sessionCheck: timer, tick: timer, levelCheck: timer,
		removedVoters: map[int32]bool{},
		leaders:       leaderReturns{checked: c.cfg.Clock.Now(), recent: map[metadata.PartitionID]leaderReturn{}},
	}
	t.evidence = evidence.NewTracker(evidence.Config{
		Epoch: epoch, Local: c.localBroker(), Now: c.awake.Now, SessionTimeout: c.cfg.SessionTimeout,
		ExtendSessions: c.cfg.ExtendSessions, Unconfirmed: c.cfg.Unconfirmed, Probation: c.cfg.Probation, Logger: c.log,
	}, image)
	t.balancer = balancer.New(balancer.Config{
		Draft:       func() *metadata.MetadataImage { return t.draft },
		Uncommitted: func() bool { return t.inFlight != nil },
		Propose:     func(plan func(*elect.Plan) []metadata.Record) { c.carryOut("move replicas", plan) },

		Settings: c.cfg.Balancer, Evidence: &t.evidence.View, Local: c.localBroker(), Now: c.awake.Now,
		TakesReplicas: c.fillsUnasked, MinISR: c.settings.StrictestMinISR, ReturnsLeaders: c.cfg.RebalanceInterval > 0,
		Executor: c.cfg.Executor, Planner: c.cfg.Planner, Clock: c.cfg.Clock, Metrics: &c.metrics.Balancer, Logger: c.log,
	})
	return t
}

// firstRecords returns the records that a newly active controller writes first. They abort a
// transaction that Kafka's controller left open, begin a timeline, and set the id, features and users of a new cluster.
func (c *Controller) firstRecords(image *metadata.MetadataImage) (records []metadata.Record) {
	if image.OpenTransaction() {
		records = append(records, &metadata.AbortTransactionRecord{Reason: new("The controller that began the transaction is no longer active")})
	}
	records = append(records, c.storeRecords(image, true)...)
	// Kafka's log has no cluster id. After a takeover, the image has it only from this node's directories.
	if image.ClusterID == "" || c.cfg.TakenOver != nil && c.cfg.TakenOver() {
		records = append(records, &metadata.QuorumRecord{ClusterID: c.cfg.ClusterID()})
	}
	if level := image.KServerVersion(); level > 0 && level < metadata.KServerLevel { // no node ran Kafka when that level was set
		records = append(records, &metadata.FeatureLevelRecord{Name: metadata.KServerFeature, Level: metadata.KServerLevel})
	}
	if image.MetadataVersion() == 0 {
		records = append(records, metadata.InitialFeatures(c.cfg.InitialMetadataVersion)...)
		records = append(records, balancer.FirstRecord(image), metadata.FormedRecord(c.cfg.Clock.Now()))
		if c.cfg.InitialUsers != nil {
			for _, user := range c.cfg.InitialUsers() {
				records = append(records, &metadata.UserScramCredentialRecord{ScramCredential: user})
			}
		}
	}
	return records
}

// Follow deactivates the controller, because this node is no longer the quorum leader.
func (c *Controller) Follow() { c.cfg.Executor.Post(c.resign) }

// Close stops the controller permanently. done is called on the executor when the controller has stopped.
func (c *Controller) Close(done func()) {
	c.cfg.Executor.Post(func() {
		c.resign()
		done()
	})
}

// resign ends the term, if there is one.
func (c *Controller) resign() {
	t := c.term
	if t == nil {
		return
	}
	c.log.Info("this node is no longer the active controller", "epoch", t.epoch)
	c.term = nil
	t.sessionCheck.Stop()
	t.tick.Stop()
	t.levelCheck.Stop()
	t.balancer.Stop()
	c.awake.Stop()
	for _, op := range t.parked {
		op.done(errNotController)
	}
}

// whileActive runs f on the executor, if the controller is active then.
func (c *Controller) whileActive(f func()) {
	c.cfg.Executor.Post(func() {
		if c.term != nil {
			f()
		}
	})
}

// nextTick schedules a tick, unless one is scheduled. A cluster with a single broker needs none.
func (c *Controller) nextTick() {
	if c.tick.Pending() || c.draft.IsOnlyBroker(c.localBroker()) {
		return
	}
	c.tick.Reset(tickInterval, func() {
		c.planAgain(c.evidence.ReviewTimings(c.draft))
		c.resumeParked() // the broker that they wait for may be gone
		c.returnLeaders()
		c.nextTick()
	})
}
