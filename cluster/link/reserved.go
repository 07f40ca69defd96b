package link

import (
	"slices"

	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// A link reserves the names of the topics that it forwards once they have a mirror. A client must not create such a topic meanwhile,
// because its records would never reach the source.

func (c *configuration) reserves(image *metadata.MetadataImage, topic string) bool {
	forwards := c.State != operations.LinkEnded && c.topic(topic) && c.forwards(topic)
	return forwards && !protocol.IsInternalTopic(topic) && !image.PromotedBy(&c.Link).Has(topic)
}

// Reserves reports whether a link reserves the name of a topic.
func (m *Manager) Reserves(topic string) bool {
	image := m.image()
	return slices.ContainsFunc(*m.links.Load(), func(l *link) bool { return l.configured.Load().reserves(image, topic) })
}

// Reservations returns the controller's check of the name of a new topic.
func Reservations(image *metadata.MetadataImage) func(topic string) *protocol.Error {
	var links []configuration
	for _, l := range image.Links() {
		selects, _ := newSelection(&l.Settings) // stored settings are valid
		links = append(links, configuration{l, selects})
	}
	return func(topic string) *protocol.Error {
		for _, c := range links {
			if c.reserves(image, topic) {
				return protocol.Errorf(protocol.PolicyViolation,
					"Link %s forwards topics of this name. Create the topic at its source, or change the link's --forward.", c.Name)
			}
		}
		return nil
	}
}
