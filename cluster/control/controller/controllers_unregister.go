package controller

import (
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/internal/health"
	"kserver/protocol"
)

// VoterRemoved notes that a node is no longer a voter. The quorum forgets it at once if it has long been down.
// VoterRemoved does not block.
func (c *Controller) VoterRemoved(id int32) { c.whileActive(func() { c.removedVoters[id] = true }) }

// UnregisterController removes the registration of a controller that is permanently gone. The voters do not change. Only Kafka's
// controllers register, so for a member of the quorum, or a voter that has just been removed, there is nothing to do.
func (c *Controller) UnregisterController(timeout time.Duration, id int32, done func(*protocol.Error)) {
	var refused *protocol.Error
	c.execute(timeout, func(image *metadata.MetadataImage) []metadata.Record {
		switch _, registered := image.Controller(id); {
		case id == c.cfg.NodeID:
			refused = protocol.Errorf(protocol.InvalidRequest, "Controller cannot unregister itself while it is active.")
		case image.MetadataVersion() < metadata.UnregisterControllerLevel:
			refused = protocol.Errorf(protocol.UnsupportedVersion, "The current MetadataVersion is too old to support controller unregistration.")
		case registered:
			return []metadata.Record{&metadata.UnregisterControllerRecord{ID: id}}
		case !c.removedVoters[id] && !slices.ContainsFunc(c.cfg.Members(), func(m health.Controller) bool { return m.ID == id }):
			refused = protocol.Errorf(protocol.ControllerIDNotRegistered, "Controller ID %d is not currently registered.", id)
		}
		return nil
	}, func(err error) {
		if err != nil {
			done(asError(err))
			return
		}
		done(refused)
	})
}
