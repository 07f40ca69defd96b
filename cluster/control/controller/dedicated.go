package controller

import (
	"kserver/cluster/agreement"
	"kserver/cluster/metadata"
)

// noBroker is an id that no broker has.
const noBroker = -1

// localBroker returns the id of the broker in this process, which needs no session. On a dedicated
// controller it returns noBroker, even if an earlier run registered a broker with this node's id.
func (c *Controller) localBroker() int32 {
	if c.cfg.Dedicated {
		return noBroker
	}
	return c.cfg.NodeID
}

// takesReplicas reports whether new replicas may be placed on a broker.
func (c *Controller) takesReplicas(image *metadata.MetadataImage, b *metadata.Broker) bool {
	return b.TakesReplicas() && agreement.CheckEnforces(image, b.ID) == nil
}
