package controller

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"kserver/cluster/control/elect"
	"kserver/cluster/control/evidence"
	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/internal/clock"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// Controller plans metadata changes while this node is the quorum leader. Its methods may be called
// from any goroutine.
type Controller struct {
	cfg      Config
	log      *slog.Logger
	settings elect.Settings
	metrics  Metrics
	pending  atomic.Int64 // changes submitted but not finished; at most Config.MaxPending

	// The fields below are owned by the executor.
	storeMarked time.Time // see handleStore
	load        clusterLoad
	*term       // nil while this controller is not active
	// awake is the clock for sessions. It skips pauses of this process, so they do not expire sessions.
	awake *clock.Awake
}

// operation is one metadata change, or one read that must be consistent with all earlier changes.
type operation struct {
	// plan gets an empty plan for the draft, and returns the records to write, or none if nothing changes.
	plan func(*elect.Plan) []metadata.Record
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
	// elects means that plan is run again later if it is undecided.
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
	settings := elect.Settings{MinISR: cfg.MinISR, Unclean: cfg.Unclean}
	if cfg.Clocks == nil {
		cfg.Clocks = evidence.NewClocks(cfg.NodeID, cfg.Clock)
	}
	return &Controller{cfg: cfg, log: cfg.Logger, awake: clock.NewAwake(cfg.Clock), settings: settings}, nil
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
	c.executeOperation(timeout, &operation{plan: func(p *elect.Plan) []metadata.Record { return plan(p.Image) }}, done)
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
