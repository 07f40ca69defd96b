package balancer

import (
	"log/slog"
	"maps"
	"sync/atomic"
	"time"

	"kserver/cluster/configs"
	"kserver/cluster/control/elect"
	"kserver/cluster/control/evidence"
	"kserver/cluster/metadata"
	"kserver/internal/clock"
	"kserver/internal/serial"
	"kserver/protocol/operations"
)

const (
	// tickInterval is the time between two ticks.
	tickInterval = time.Second
	// After a plan, the planner is idle for a multiple of the time that the plan took: idleAfterChange if
	// the metadata has changed since, and idleAfterSizes if only sizes have, as they always do under load.
	idleAfterChange, idleAfterSizes = 5, 100
)

// Config connects a Balancer to the active controller.
type Config struct {
	// Settings returns the current settings. If it is nil, the balancer is off.
	Settings func() configs.Balancer
	// Draft returns the controller's image, and Uncommitted whether that is ahead of the committed one.
	Draft       func() *metadata.MetadataImage
	Uncommitted func() bool
	// Propose calls plan at once, and adds its records to the draft. They may take several batches.
	Propose  func(plan func(*elect.Plan) []metadata.Record)
	Evidence *evidence.View
	// Local and Now are as in evidence.Config.
	Local int32
	Now   func() time.Time
	// TakesReplicas reports whether new replicas may be placed on a broker.
	TakesReplicas func(*metadata.Broker) bool
	// MinISR is elect.Settings.StrictestMinISR.
	MinISR func(*metadata.MetadataImage, *metadata.Topic) int
	// ReturnsLeaders is auto.leader.rebalance.enable.
	ReturnsLeaders bool
	// Executor is the controller's. Planner runs the plans, which can take seconds.
	Executor, Planner serial.Executor
	Clock             clock.Clock
	Metrics           *Metrics
	Logger            *slog.Logger
}

// Metrics holds the metrics of the balancer.
type Metrics struct {
	Started   atomic.Int64 // moves that copy data
	Cancelled atomic.Int64 // reassignments that could not complete
	// Status is that of the last tick, or nil if the balancer is not running here. It must not be changed.
	Status atomic.Pointer[operations.Balancer]
}

// Balancer moves replicas during one term of a controller. Its methods must be called on Config.Executor.
type Balancer struct {
	cfg   Config
	timer serial.Timer
	*state
}

// state is what a Balancer forgets when it stops.
type state struct {
	brokers map[int32]*presence
	// situation is the result of the last call of observeBrokers, and pause is its reason for not evening
	// out the cluster now, or "".
	situation situation
	pause     string
	// calmSince is the last time at which the balancer was paused or idle. All times are on Config.Now.
	calmSince time.Time

	plan     *plan // nil before the first
	planning bool  // a plan is being made
	// progress holds the balancer's moves that are copying data.
	progress map[metadata.PartitionID]progress
	// postponed holds the partitions whose moves made no progress, with the time of their next attempt.
	postponed map[metadata.PartitionID]time.Time
	// closed holds the log directories that a move has filled, with the time until which they get no replicas.
	// Cancelling the move frees the space, so the next plan could otherwise repeat it.
	closed map[dirID]time.Time
}

// New returns a Balancer that is stopped.
func New(cfg Config) *Balancer {
	b := &Balancer{cfg: cfg, timer: serial.Timer{Clock: cfg.Clock, Executor: cfg.Executor}}
	b.Stop()
	return b
}

// Wake schedules the next tick, unless it is scheduled or not needed.
func (b *Balancer) Wake() {
	switch {
	case b.timer.Pending() || b.cfg.Settings == nil:
	case b.needed():
		b.timer.Reset(tickInterval, b.tick)
	default:
		b.Stop()
	}
}

// Stop ends the ticks and forgets the plan, also one that is being made.
func (b *Balancer) Stop() {
	b.timer.Stop()
	b.cfg.Metrics.Status.Store(nil)
	b.state = &state{
		brokers: map[int32]*presence{}, calmSince: b.cfg.Now(), closed: map[dirID]time.Time{},
		progress: map[metadata.PartitionID]progress{}, postponed: map[metadata.PartitionID]time.Time{},
	}
}

// needed reports whether the balancer must run. A single broker needs it only to complete an operator's request.
func (b *Balancer) needed() bool {
	image := b.cfg.Draft()
	return !image.IsOnlyBroker(b.cfg.Local) || image.BalancerNotes().Has(noteOnce)
}

func (b *Balancer) tick() {
	now := b.cfg.Now()
	maps.DeleteFunc(b.closed, func(_ dirID, until time.Time) bool { return !now.Before(until) })
	b.observeBrokers()
	maps.DeleteFunc(b.postponed, func(_ metadata.PartitionID, until time.Time) bool { return !now.Before(until) })
	b.cfg.Propose(b.cancelMoves)
	b.cfg.Propose(b.updateNotes)
	b.cfg.Propose(b.startMoves)
	if b.pause != "" || b.idle() {
		b.calmSince = now
	}
	b.cfg.Metrics.Status.Store(new(b.status()))
	if b.planDue() {
		b.replan()
	}
	b.Wake()
}

// currentPlan returns the plan, or nil if it was made for other brokers or settings.
func (b *Balancer) currentPlan() *plan {
	if b.plan == nil || !b.plan.situation.equal(&b.situation) {
		return nil
	}
	return b.plan
}

// idle reports whether the balancer has found nothing to do, and none of its moves is in progress.
func (b *Balancer) idle() bool {
	p := b.currentPlan()
	return p != nil && p.report.Plan.Total == 0 && !p.copying && len(b.progress) == 0
}

// planDue reports whether it is time for a new plan.
func (b *Balancer) planDue() bool {
	p := b.currentPlan()
	if b.planning || p == nil {
		return !b.planning
	}
	idle := b.cfg.Now().Sub(p.made)
	return p.version != b.cfg.Draft().Version && idle >= idleAfterChange*p.took ||
		p.usageReports != b.cfg.Evidence.UsageReports() && idle >= idleAfterSizes*p.took
}

// replan makes a plan in the background.
func (b *Balancer) replan() {
	asker := b.state
	b.planning = true
	s := &survey{
		situation: b.situation, image: b.cfg.Draft(), usage: maps.Clone(b.cfg.Evidence.Usage()), usageReports: b.cfg.Evidence.UsageReports(),
		previous: b.plan, now: b.cfg.Now(), minISR: b.cfg.MinISR,
	}
	b.cfg.Planner.Post(func() {
		began := b.cfg.Now()
		p := s.plan()
		p.made = b.cfg.Now()
		p.took = p.made.Sub(began)
		b.cfg.Executor.Post(func() {
			if b.state == asker {
				b.plan, b.planning = p, false
				b.logStuck(p)
			}
		})
	})
}
