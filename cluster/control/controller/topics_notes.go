package controller

import (
	"slices"
	"strconv"

	"kserver/cluster/metadata"
)

// These notes of a topic hold the state for adding replicas to it (see topics_grow.go): the
// progress so far, and the operator decisions that the controller must not undo.
const (
	// noteGrows holds the replication factor that an ordinary topic has yet to reach.
	noteGrows = "grows.to"
	// noteMinISRBefore exists while addReplicas keeps min.insync.replicas low. It holds the original value.
	noteMinISRBefore = "min.insync.replicas.before"
	// noteMinISRChosen records that an operator has set or removed the topic's min.insync.replicas.
	noteMinISRChosen = "min.insync.replicas.chosen"
	// noteDeclined, followed by a broker id, records that the broker was registered when an operator
	// removed replicas.
	noteDeclined = "declined."
)

// withoutLastNotes returns records without the notes at their end.
func withoutLastNotes(records []metadata.Record) []metadata.Record {
	for ; len(records) > 0; records = records[:len(records)-1] {
		if r, ok := records[len(records)-1].(*metadata.ConfigRecord); !ok || r.Resource.Type != metadata.ResourceNotes {
			break
		}
	}
	return records
}

// noteGrowing returns the note for a new topic that has got fewer replicas than the default, if it asked for the default.
func (c *Controller) noteGrowing(image *metadata.MetadataImage, asked *CreatableTopic, t *metadata.Topic) []metadata.Record {
	if asked.ReplicationFactor != -1 || len(asked.Assignments) > 0 {
		return nil
	}
	return c.noteGrowingTo(image, t, int(c.cfg.ReplicationFactor))
}

// noteGrowingTo returns the note for a new topic, if it has fewer replicas than factor.
func (c *Controller) noteGrowingTo(image *metadata.MetadataImage, t *metadata.Topic, factor int) []metadata.Record {
	if len(t.Partitions[0].Replicas) >= factor {
		return nil
	}
	c.grown = false
	return []metadata.Record{image.TopicNotes(t).Set(noteGrows, strconv.Itoa(factor))}
}

func declinedNote(broker int32) string { return noteDeclined + strconv.Itoa(int(broker)) }

// noteChosenFactor returns the notes to write together with an operator's reassignments. An ordinary topic stops growing if
// it is placed by hand, or they change its replication factor. If they remove replicas from an internal topic, or cancel the
// addition of replicas, the topic later gets replicas only on brokers that join afterwards. This keeps a drained broker empty.
func noteChosenFactor(image *metadata.MetadataImage, changes []metadata.Record, placed []*metadata.Topic) (records []metadata.Record) {
	noted := map[metadata.UUID]bool{}
	for _, t := range placed {
		if notes := image.TopicNotes(t); notes.Has(noteGrows) {
			noted[t.ID], records = true, append(records, notes.Set(noteGrows, "1"))
		}
	}
	for _, r := range changes {
		change := r.(*metadata.PartitionChangeRecord)
		t, _ := image.TopicByID(change.TopicID)
		p, notes := t.Partitions[change.Index], image.TopicNotes(t)
		added := len(change.Replicas) - len(change.Removing) - len(p.Target())
		if noted[t.ID] || added == 0 {
			continue
		}
		if notes.Has(noteGrows) {
			noted[t.ID], records = true, append(records, notes.Set(noteGrows, "1"))
			continue
		}
		if added > 0 || !isGrown(image, t) {
			continue
		}
		noted[t.ID] = true
		for _, b := range image.Brokers() {
			if !notes.Has(declinedNote(b.ID)) {
				records = append(records, notes.Set(declinedNote(b.ID), ""))
			}
		}
	}
	return records
}

// forgetDeclined removes the notes about a broker that is being unregistered, because a later broker
// with the same id is a different broker.
func forgetDeclined(image *metadata.MetadataImage, broker int32) (records []metadata.Record) {
	for _, keys := range internalTopics {
		if t, ok := image.Topic(keys.Name); ok {
			if notes := image.TopicNotes(t); notes.Has(declinedNote(broker)) {
				records = append(records, notes.Remove(declinedNote(broker)))
			}
		}
	}
	return records
}

// noteChosenMinISR returns the notes to write together with an operator's config change. If the change
// covers min.insync.replicas of a topic that grows, the controller no longer adjusts that config by
// itself.
func noteChosenMinISR(image *metadata.MetadataImage, a *ConfigAlteration) []metadata.Record {
	t, ok := image.Topic(a.Resource.Name)
	if a.Resource.Type != metadata.ResourceTopic || !ok || !isGrown(image, t) {
		return nil
	}
	if !a.Replace && !slices.ContainsFunc(a.Changes, func(c ConfigChange) bool { return c.Name == minISRKey }) {
		return nil
	}
	notes := image.TopicNotes(t)
	return []metadata.Record{notes.Set(noteMinISRChosen, ""), notes.Remove(noteMinISRBefore)}
}
