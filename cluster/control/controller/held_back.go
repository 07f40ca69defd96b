package controller

import (
	"fmt"
	"slices"

	"kserver/cluster/agreement"
	"kserver/cluster/metadata"
)

// holdBack notes that a broker is about to join with other settings than the cluster's; see package agreement. A cluster without
// topics may still be forming, and the first broker to register is no more likely to be right than the others.
func (c *Controller) holdBack(b *metadata.Broker) {
	if c.draft.TopicCount() > 0 && c.draft.HasOwnFeatures() && !agreement.Fits(c.draft, b) {
		c.log.Warn("holding a new broker back: its settings differ from the others'; run kserver cluster health", "broker", b.ID)
		c.write("hold a broker back", metadata.HeldBackRecord(b.ID, true))
	}
}

// releaseBrokers removes the notes of holdBack that these changes have outdated. With nil changes it reviews them in any case.
func (c *Controller) releaseBrokers(changes []metadata.Record) {
	held := c.draft.HeldBackBrokers()
	if len(held) == 0 || (changes != nil && !slices.ContainsFunc(changes, changesBrokerSettings)) {
		return
	}
	var records []metadata.Record
	for _, id := range held {
		if b, registered := c.draft.Broker(id); !registered || agreement.Fits(c.draft, b) {
			records = append(records, metadata.HeldBackRecord(id, false))
		}
	}
	c.write("release brokers that were held back", records...)
}

func changesBrokerSettings(r metadata.Record) bool {
	switch r := r.(type) {
	case *metadata.RegisterBrokerRecord, *metadata.UnregisterBrokerRecord:
		return true
	case *metadata.ConfigRecord:
		return r.Resource.Type == metadata.ResourceBroker
	}
	return false
}

// heldBackHint ends the message of a refusal for lack of brokers.
func heldBackHint(image *metadata.MetadataImage) string {
	if held := image.HeldBackBrokers(); len(held) > 0 {
		return fmt.Sprintf(" Broker %d is held back, because its settings differ: see kserver cluster health.", held[0])
	}
	return ""
}

// fillsUnasked reports whether the controller may copy replicas to a broker of its own accord.
func (c *Controller) fillsUnasked(b *metadata.Broker) bool {
	return c.takesReplicas(c.draft, b) && !c.draft.HeldBack(b.ID) && !c.hasOtherStore(b)
}

// hasOtherStore reports whether a broker's URL leads to the wrong object store, while another broker reaches the right one.
func (c *Controller) hasOtherStore(b *metadata.Broker) bool {
	own := c.evidence.Broker(b.ID).Store()
	return own != nil && own.Misplaced && slices.ContainsFunc(c.draft.Brokers(), func(other *metadata.Broker) bool {
		report := c.evidence.Broker(other.ID).Store()
		return report != nil && !report.Misplaced
	})
}
