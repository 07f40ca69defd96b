package controller

import (
	"time"

	"kserver/cluster/control/elect"
	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// BalancerOutcome is the result of AlterBalancer. Plan is set for the action operations.EvenTraffic.
type BalancerOutcome struct {
	Plan *operations.TrafficPlan
	Err  *protocol.Error
}

// AlterBalancer carries out an operator's request to the balancer. done is called when it is in effect.
// Repeating a request changes nothing.
func (c *Controller) AlterBalancer(timeout time.Duration, req operations.AlterBalancer, done func(BalancerOutcome)) {
	var outcome BalancerOutcome
	plan := func(changes *elect.Plan) (records []metadata.Record) {
		records, outcome.Plan, outcome.Err = c.balancer.Alter(changes, req)
		c.whileActive(func() { c.balancer.Wake() })
		return records
	}
	c.executeOperation(timeout, &operation{plan: plan}, func(err error) {
		if err != nil {
			done(BalancerOutcome{Err: asError(err)})
			return
		}
		done(outcome)
	})
}
