package controller

import (
	"time"

	"kserver/cluster/metadata"
	"kserver/protocol"
)

// UnregisterBroker removes the registration of a broker that is permanently gone. Its replica
// assignments do not change. The broker that runs in this process cannot be unregistered.
func (c *Controller) UnregisterBroker(timeout time.Duration, id int32, done func(*protocol.Error)) {
	var refused *protocol.Error
	c.execute(timeout, func(image *metadata.MetadataImage) []metadata.Record {
		b, ok := image.Broker(id)
		switch {
		case !ok:
			refused = protocol.Errorf(protocol.BrokerIDNotRegistered, "Broker ID %d is not currently registered", id)
			return nil
		case id == c.localBroker():
			refused = protocol.Errorf(protocol.InvalidRequest, "Broker ID %d runs on the controller's node and cannot be unregistered: the cluster would have no broker.", id)
			return nil
		}
		return append(forgetDeclined(image, id), &metadata.UnregisterBrokerRecord{ID: id, Epoch: b.Epoch})
	}, func(err error) {
		if err != nil {
			done(asError(err))
			return
		}
		done(refused)
	})
}
