package controller

import (
	"maps"
	"time"

	"kserver/cluster/metadata"
)

// The balancer carries out the plans of package balance as ordinary reassignments. Once per tick it:
//
//  1. notes which brokers are up, down or gone (balancer_brokers.go);
//  2. cancels the moves that cannot complete (balancer_cancel.go);
//  3. starts the next moves of its plan (balancer_start.go);
//  4. asks for a new plan, if anything has changed (balancer_plan.go).
//
// Only step 4 visits every partition, and it runs on Config.Planner. What must outlast this controller
// is in the metadata (balancer_notes.go). The next controller starts all delays again.

const (
	// tickInterval is the time between two steps of the balancer and of the return of leaders.
	tickInterval = time.Second
	// After a plan, the planner is idle for a multiple of the time that the plan took: idleAfterChange if
	// the metadata has changed since, and idleAfterSizes if only sizes have, as they always do under load.
	idleAfterChange, idleAfterSizes = 5, 100
)

// balancer is the state of the balancer while this controller is active. The executor owns it.
type balancer struct {
	brokers map[int32]*presence
	// situation is the result of the last call of observeBrokers, and pause is its reason for not evening
	// out the cluster now, or "".
	situation situation
	pause     string
	// calmSince is the last time at which the balancer was paused or idle. All times are on Controller.awake.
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

func newBalancer(now time.Time) *balancer {
	return &balancer{
		brokers: map[int32]*presence{}, calmSince: now, closed: map[dirID]time.Time{},
		progress: map[metadata.PartitionID]progress{}, postponed: map[metadata.PartitionID]time.Time{},
	}
}

// nextTick schedules a tick, unless one is scheduled. A cluster with a single broker needs none.
func (c *Controller) nextTick() {
	if c.balancer == nil || c.tick.Pending() {
		return
	}
	if isOnlyBroker(c.draft, c.localBroker()) && !balancerNotesOf(c.draft).has(noteOnce) {
		c.stopBalancer()
		c.balancer = newBalancer(c.awake.Now())
		return
	}
	c.tick.Reset(tickInterval, func() {
		c.reviewPaces()
		c.resumeParked() // the broker that they wait for may be gone
		c.returnLeaders()
		c.balance()
		c.nextTick()
	})
}

func (c *Controller) stopBalancer() {
	c.tick.Stop()
	c.balancer = nil
	c.metrics.Balancer.Status.Store(nil)
}

// balance takes one step of the balancer.
func (c *Controller) balance() {
	if c.epoch == 0 || c.cfg.Balancer == nil {
		return
	}
	b, now := c.balancer, c.awake.Now()
	maps.DeleteFunc(b.closed, func(_ dirID, until time.Time) bool { return !now.Before(until) })
	c.observeBrokers()
	maps.DeleteFunc(b.postponed, func(_ metadata.PartitionID, until time.Time) bool { return !now.Before(until) })
	for _, step := range []func(*metadata.MetadataImage) []metadata.Record{c.cancelMoves, c.updateNotes, c.startMoves} {
		// Every prefix of the records is safe, so they may take several batches.
		if records := step(c.draft); len(records) > 0 {
			c.start(&operation{plan: func(*metadata.MetadataImage) []metadata.Record { return records }, done: c.logFailure("move replicas")})
		}
		if c.balancer != b {
			return
		}
	}
	if b.pause != "" || c.idle() {
		b.calmSince = now
	}
	c.metrics.Balancer.Status.Store(new(c.balancerStatus()))
	if c.planDue() {
		c.replan()
	}
}

// currentPlan returns the plan, or nil if it was made for other brokers or settings.
func (b *balancer) currentPlan() *plan {
	if b.plan == nil || !b.plan.situation.equal(&b.situation) {
		return nil
	}
	return b.plan
}

// idle reports whether the balancer has found nothing to do, and none of its moves is in progress.
func (c *Controller) idle() bool {
	p := c.balancer.currentPlan()
	return p != nil && p.report.Plan.Total == 0 && !p.copying && len(c.balancer.progress) == 0
}

// planDue reports whether it is time for a new plan.
func (c *Controller) planDue() bool {
	p := c.balancer.currentPlan()
	if c.balancer.planning || p == nil {
		return !c.balancer.planning
	}
	idle := c.awake.Now().Sub(p.made)
	return p.version != c.draft.Version && idle >= idleAfterChange*p.took ||
		p.usageReports != c.sessions.usageReports && idle >= idleAfterSizes*p.took
}

// replan makes a plan in the background.
func (c *Controller) replan() {
	b := c.balancer
	b.planning = true
	s := &survey{
		situation: b.situation, image: c.draft, usage: maps.Clone(c.sessions.usage), usageReports: c.sessions.usageReports,
		previous: b.plan, now: c.awake.Now(), minISR: c.strictestMinISR,
	}
	c.cfg.Planner.Post(func() {
		began := c.awake.Now()
		p := s.plan()
		p.made = c.awake.Now()
		p.took = p.made.Sub(began)
		c.cfg.Executor.Post(func() {
			if c.balancer == b {
				b.plan, b.planning = p, false
				c.logStuck(p)
			}
		})
	})
}
