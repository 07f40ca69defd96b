package controller

import (
	"kserver/cluster/control/elect"
	"kserver/cluster/control/evidence"
	"kserver/cluster/metadata"
)

// planAgain runs the elections that new evidence may allow or require.
func (c *Controller) planAgain(news evidence.News) {
	if news.Drawbacks {
		c.leaders.version = 0 // other preferred replicas may be ready now
	}
	if news.Answers {
		c.resumeParked()
	}
	if news.Drawbacks || news.Answers {
		c.reconcileAll()
	}
}

func (c *Controller) resumeParked() {
	parked := c.parked
	c.parked = nil
	for _, op := range parked {
		c.start(op)
	}
}

// reconcileInherited runs the elections that the previous controller did not finish, or that its configs
// did not allow. It runs once, at the first session check, when live brokers have sent a heartbeat.
func (c *Controller) reconcileInherited() {
	if !c.reconciled {
		c.reconciled = true
		c.reconcileAll()
	}
}

// reconcileAll proposes the changes for all partitions that need one.
func (c *Controller) reconcileAll() { c.carryOut("elect leaders", (*elect.Plan).ReconcileAll) }

// changeBroker proposes a broker record together with the resulting partition changes. done is called
// when all of them are committed.
func (c *Controller) changeBroker(change func(*metadata.MetadataImage) metadata.Record, done func(error)) {
	c.start(&operation{
		plan: func(plan *elect.Plan) []metadata.Record {
			r := change(plan.Image)
			if r == nil {
				return nil
			}
			d := metadata.NewDelta(plan.Image)
			if d.ApplyAll([]metadata.Record{r}) != nil {
				return []metadata.Record{r} // Controller.accept rejects the invalid record
			}
			plan.Image = d.Image()
			return append([]metadata.Record{r}, plan.ReconcileAll()...)
		},
		done: done,
	})
}

// leads reports whether a broker leads any partition.
func leads(image *metadata.MetadataImage, id int32) bool {
	for t := range image.Topics() {
		for _, p := range t.Partitions {
			if p.Leader == id {
				return true
			}
		}
	}
	return false
}
