package controller

// noBroker is an id that no broker has.
const noBroker = -1

// localBroker is the id of the broker that runs in this controller's process and so needs no
// session. A dedicated controller has none, even if an earlier start left a registration with its id.
func (c *Controller) localBroker() int32 {
	if c.cfg.Dedicated {
		return noBroker
	}
	return c.cfg.NodeID
}
