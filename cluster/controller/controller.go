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
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// Controller plans the changes of the metadata while this node leads the quorum. Its methods may be
// called from any goroutine.
type Controller struct {
	cfg     Config
	log     *slog.Logger
	metrics Metrics
	pending atomic.Int64 // changes that are not answered; at most Config.MaxPending

	// What follows belongs to the executor.
	epoch int32 // of the lead; 0 while another node leads
	// draft is the image with everything planned so far, committed or not. Its Version is the offset
	// of the last record planned.
	draft *metadata.MetadataImage
	// inFlight is the last proposal, until its outcome is known; nil when the draft is all committed.
	inFlight *proposal
	sessions sessions
	load     clusterLoad
	// awake measures the sessions: a pause of this process is not the silence of brokers.
	awake *clock.Awake
}

// operation is one change, or one question that wants an answer consistent with the changes before it.
type operation struct {
	// plan looks at the draft and returns the records it needs: none where there is nothing to change.
	plan func(*metadata.MetadataImage) []metadata.Record
	// atomic records go into one batch, or are refused. Others take as many batches as they need, so
	// each prefix of them has to leave a valid state.
	atomic bool
	// propose replaces Config.Propose when it is not nil.
	propose func(batch recordbatch.Batch, done func(error))
	// done hears, once, when the records are committed; an error is a *protocol.Error. It does not block.
	done func(err error)
	// visible has done wait until requests on this node see the change, too.
	visible bool
	// abandoned says that nobody waits for the answer any more.
	abandoned atomic.Bool
}

// New makes a controller that waits for the lead.
func New(cfg Config) (*Controller, error) {
	cfg.EnsureDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	return &Controller{cfg: cfg, log: cfg.Logger, awake: clock.NewAwake(cfg.Clock)}, nil
}

// Lead begins the controller's work: this node leads the quorum in epoch, and image is the state that
// the whole log leads to.
func (c *Controller) Lead(epoch int32, image *metadata.MetadataImage) {
	c.cfg.Executor.Post(func() {
		if level, ok := image.Features()[metadata.MetadataVersionFeature]; ok && level != metadata.MetadataVersion {
			c.log.Error("the metadata log is of another release: this controller changes nothing",
				"feature", metadata.MetadataVersionFeature, "log", level, "release", metadata.MetadataVersion)
			return
		}
		c.epoch, c.draft, c.inFlight = epoch, image, nil
		c.log.Info("this node is the active controller", "epoch", epoch, "offset", image.Version)
		c.startSessions()
		if records := c.firstRecords(image); len(records) > 0 {
			c.start(&operation{plan: func(*metadata.MetadataImage) []metadata.Record { return records }, done: c.logFailure("begin the metadata")})
		}
	})
}

// firstRecords are what a log needs before anything else: the name, features and users of a new
// cluster, and the end of a transaction that Kafka's controller left open.
func (c *Controller) firstRecords(image *metadata.MetadataImage) (records []metadata.Record) {
	if image.OpenTransaction() {
		records = append(records, &metadata.AbortTransactionRecord{Reason: new("The controller that began it has gone")})
	}
	if image.ClusterID == "" {
		records = append(records, &metadata.QuorumRecord{ClusterID: c.cfg.ClusterID()})
	}
	if _, ok := image.Features()[metadata.MetadataVersionFeature]; !ok {
		for _, f := range metadata.SupportedFeatures() {
			records = append(records, &metadata.FeatureLevelRecord{Name: f.Name, Level: f.Max})
		}
		if c.cfg.InitialUsers != nil {
			for _, user := range c.cfg.InitialUsers() {
				records = append(records, &metadata.UserScramCredentialRecord{ScramCredential: user})
			}
		}
	}
	return records
}

// Follow ends the controller's work: another node leads, or nobody.
func (c *Controller) Follow() { c.cfg.Executor.Post(c.resign) }

// Close ends the controller's work for good. done is called on the executor when nothing of it is under way.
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
}

// logFailure is the end of a change that nobody waits for.
func (c *Controller) logFailure(what string) func(error) {
	return func(err error) {
		if err != nil {
			c.log.Warn("the controller could not "+what, "err", err)
		}
	}
}

// Metrics gives the controller's counters.
func (c *Controller) Metrics() *Metrics { return &c.metrics }

// submit hands a change to the executor, unless too many wait.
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

// execute makes an atomic change and calls done, once, when requests on this node see it, or after timeout. done must
// not block. After an error plan may still run: done must not look at what it writes.
func (c *Controller) execute(timeout time.Duration, plan func(*metadata.MetadataImage) []metadata.Record, done func(error)) {
	if timeout <= 0 {
		done(errTimedOut)
		return
	}
	var ended sync.Once
	op := &operation{plan: plan, atomic: true, visible: true}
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

// answer makes the error clients see.
func (c *Controller) answer(err error) error {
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
