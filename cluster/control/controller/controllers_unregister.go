package controller

import (
	"time"

	"kserver/cluster/metadata"
	"kserver/protocol"
)

// UnregisterController removes the registration of a controller that is permanently gone. The
// voters do not change.
func (c *Controller) UnregisterController(timeout time.Duration, id int32, done func(*protocol.Error)) {
	var refused *protocol.Error
	c.execute(timeout, func(image *metadata.MetadataImage) []metadata.Record {
		switch _, registered := image.Controller(id); {
		case id == c.cfg.NodeID:
			refused = protocol.Errorf(protocol.InvalidRequest, "Controller cannot unregister itself while it is active.")
		case image.MetadataVersion() < metadata.UnregisterControllerLevel:
			refused = protocol.Errorf(protocol.UnsupportedVersion, "The current MetadataVersion is too old to support controller unregistration.")
		case !registered:
			refused = protocol.Errorf(protocol.ControllerIDNotRegistered, "Controller ID %d is not currently registered.", id)
		default:
			return []metadata.Record{&metadata.UnregisterControllerRecord{ID: id}}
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
