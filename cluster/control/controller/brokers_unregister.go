package controller

import (
	"slices"
	"time"

	"kserver/cluster/agreement"
	"kserver/cluster/metadata"
	"kserver/protocol"
)

// UnregisterBroker removes the registration of a broker that is permanently gone. Its replica
// assignments do not change. The broker that runs in this process cannot be unregistered.
//
// It also forgets the node's state, even that of a dedicated controller, so that a later node with this id
// starts in service. A broker that is not fenced keeps its state, because it is about to register again.
func (c *Controller) UnregisterBroker(timeout time.Duration, id int32, done func(*protocol.Error)) {
	var refused *protocol.Error
	c.execute(timeout, func(image *metadata.MetadataImage) []metadata.Record {
		b, ok := image.Broker(id)
		var forget []metadata.Record
		if image.NodeState(id) != metadata.NodeInService && (!ok || b.Fenced) {
			forget = append(forget, metadata.NodeStateRecord(id, metadata.NodeInService))
		}
		switch {
		case !ok && forget != nil:
			return forget
		case !ok:
			refused = protocol.Errorf(protocol.BrokerIDNotRegistered, "Broker ID %d is not currently registered", id)
			return nil
		case id == c.localBroker():
			refused = protocol.Errorf(protocol.InvalidRequest, "Broker ID %d runs on the controller's node and cannot be unregistered: the cluster would have no broker.", id)
			return nil
		}
		if lost := agreement.LostWithout(image, id); lost != "" {
			refused = protocol.Errorf(protocol.PolicyViolation, "Without broker %d, the settings of the other brokers would delete %s. "+
				"First set the values that you want on each of them, with kserver config set broker ID; kserver cluster health names the keys. "+
				"A value for broker default is enough unless broker %d has a dynamic setting of its own.", id, lost, id)
			return nil
		}
		return append(slices.Concat(forget, forgetDeclined(image, id)), &metadata.UnregisterBrokerRecord{ID: id, Epoch: b.Epoch})
	}, func(err error) {
		if err != nil {
			done(asError(err))
			return
		}
		done(refused)
	})
}
