package controller

import (
	"time"

	"kserver/cluster/control/balancer"
	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// AlterBalancer carries out an operator's request to the balancer. done gets nil when it is in effect.
// Repeating a request changes nothing.
func (c *Controller) AlterBalancer(timeout time.Duration, req operations.AlterBalancer, done func(*protocol.Error)) {
	var refused *protocol.Error
	c.execute(timeout, func(image *metadata.MetadataImage) (records []metadata.Record) {
		records, refused = balancer.Alter(image, req)
		c.whileActive(func() { c.balancer.Wake() })
		return records
	}, func(err error) {
		if err != nil {
			done(asError(err))
			return
		}
		done(refused)
	})
}
