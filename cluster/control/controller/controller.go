package controller

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/internal/clock"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// Controller plans metadata changes while this node is the quorum leader. Its methods may be called
// from any goroutine.
type Controller struct {
	cfg     Config
	log     *slog.Logger
	metrics Metrics
	pending atomic.Int64 // changes submitted but not finished; at most Config.MaxPending

	// The fields below are owned by the executor.
	storeMarked time.Time // see handleStore
	epoch       int32     // quorum epoch in which this node leads; 0 while it is not the leader
	// draft is the image with everything planned so far, committed or not. Its Version is the offset
	// of the last record planned.
	draft *metadata.MetadataImage
	// inFlight is the last proposal, until its outcome is known. It is nil when the whole draft is committed.
	inFlight *proposal
	sessions sessions
	balancer *balancer // nil while this controller is not active
	load     clusterLoad
	// sessionCheck and tick are stopped when the controller resigns.
	sessionCheck, tick serial.Timer
	// awake is the clock for sessions. It skips pauses of this process, so they do not expire sessions.
	awake *clock.Awake
}

// operation is one metadata change, or one read that must be consistent with all earlier changes.
type operation struct {
	// plan reads the draft and returns the records to write, or none if nothing changes.
	plan func(*metadata.MetadataImage) []metadata.Record
	// atomic requires the records to fit in one batch; otherwise the operation fails. Without it, the
	// records may span several batches, so every prefix of them must leave a valid state.
	atomic bool
	// propose replaces Config.Propose when it is not nil.
	propose func(batch recordbatch.Batch, done func(error))
	// done is called once, when the records are committed or the operation fails with a
	// *protocol.Error. It must not block.
	done func(err error)
	// visible delays done until the change is also visible to requests on this node.
	visible bool
	// elects means that plan is run again later if it finds that an election must wait for log ends or a drain.
	elects bool
	// abandoned is set when the caller has timed out.
	abandoned atomic.Bool
}

// New returns a controller that is inactive until Lead is called.
func New(cfg Config) (*Controller, error) {
	cfg.EnsureDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	timer := serial.Timer{Clock: cfg.Clock, Executor: cfg.Executor}
	return &Controller{cfg: cfg, log: cfg.Logger, awake: clock.NewAwake(cfg.Clock), sessionCheck: timer, tick: timer}, nil
}

// Lead activates the controller. This node is the quorum leader in epoch, and image is the result of
// replaying the whole log.
func (c *Controller) Lead(epoch int32, image *metadata.MetadataImage) {
	c.cfg.Executor.Post(func() {
		if err := metadata.CheckMetadataVersion(image.MetadataVersion()); err != nil && image.MetadataVersion() != 0 {
			c.log.Error("unsupported metadata.version in the metadata log: this controller accepts no changes", "err", err)
			return
		}
		c.epoch, c.draft, c.inFlight = epoch, image, nil
		c.log.Info("this node is the active controller", "epoch", epoch, "offset", image.Version)
		c.stopBalancer()
		c.balancer = newBalancer(c.awake.Now())
		c.stopSessions()
		c.startSessions()
		if records := c.firstRecords(image); len(records) > 0 {
			c.start(&operation{plan: func(*metadata.MetadataImage) []metadata.Record { return records }, done: c.logFailure("write its initial metadata records")})
		}
		c.tierTopics(nil)
	})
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
	if image.MetadataVersion() == 0 {
		records = append(records, metadata.InitialFeatures(c.cfg.InitialMetadataVersion)...)
		records = append(records, balancerNotesOf(image).set(noteOnByDefault, ""), metadata.FormedRecord(c.cfg.Clock.Now()))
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

func (c *Controller) resign() {
	if c.epoch == 0 {
		return
	}
	c.log.Info("this node is no longer the active controller", "epoch", c.epoch)
	c.epoch, c.draft, c.inFlight = 0, nil, nil
	c.stopSessions()
	c.stopBalancer()
}

// logFailure returns a done callback that only logs errors, for changes that no caller waits for.
func (c *Controller) logFailure(what string) func(error) {
	return func(err error) {
		if err != nil {
			c.log.Warn("the controller could not "+what, "err", err)
		}
	}
}

// Metrics returns the controller's counters.
func (c *Controller) Metrics() *Metrics { return &c.metrics }

// submit posts an operation to the executor, or rejects it if too many are pending.
func (c *Controller) submit(op *operation) {
	if c.pending.Add(1) > int64(c.cfg.MaxPending) {
		c.pending.Add(-1)
		c.metrics.QueueFull.Add(1)
		op.done(errBusy)
		return
	}
	done := op.done
	op.done = func(err error) {
		c.pending.Add(-1)
		done(err)
	}
	c.cfg.Executor.Post(func() { c.start(op) })
}

// execute makes an atomic change. It calls done once: when the change is visible to requests on this
// node, fails, or times out. done must not block. After an error plan may still be running, so done
// must not read the variables that plan writes.
func (c *Controller) execute(timeout time.Duration, plan func(*metadata.MetadataImage) []metadata.Record, done func(error)) {
	c.executeOperation(timeout, &operation{plan: plan}, done)
}

// executeOperation is execute for an operation with further options.
func (c *Controller) executeOperation(timeout time.Duration, op *operation, done func(error)) {
	if timeout <= 0 {
		done(errTimedOut)
		return
	}
	var ended sync.Once
	op.atomic, op.visible = true, true
	stop := c.cfg.Clock.AfterFunc(timeout, func() {
		op.abandoned.Store(true)
		ended.Do(func() { done(errTimedOut) })
	})
	op.done = func(err error) {
		stop()
		ended.Do(func() { done(err) })
	}
	c.submit(op)
}

// clientError converts err to the error that clients get.
func (c *Controller) clientError(err error) error {
	if err == nil {
		return nil
	}
	if _, ok := errors.AsType[*protocol.Error](err); ok {
		return err
	}
	switch {
	case errors.Is(err, engine.ErrDiskFull):
		return errNoSpace
	case errors.Is(err, engine.ErrStorage):
		return errStorage
	}
	return errNotController
}
