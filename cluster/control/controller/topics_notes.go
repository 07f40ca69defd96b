package controller

import (
	"slices"
	"strconv"

	"kserver/cluster/metadata"
)

// These notes of an internal topic hold the state for adding replicas to it (see topics_grow.go): the
// progress so far, and the operator decisions that the controller must not undo.
const (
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

func declinedNote(broker int32) string { return noteDeclined + strconv.Itoa(int(broker)) }

// noteFewerReplicas returns the notes to write together with an operator's reassignments. If the
// reassignments remove replicas from an internal topic, or cancel the addition of replicas, the topic
// later gets replicas only on brokers that join afterwards. This keeps a drained broker empty.
func noteFewerReplicas(image *metadata.MetadataImage, changes []metadata.Record) (records []metadata.Record) {
	noted := map[metadata.UUID]bool{}
	for _, r := range changes {
		change := r.(*metadata.PartitionChangeRecord)
		t, _ := image.TopicByID(change.TopicID)
		p := t.Partitions[change.Index]
		if !isGrown(image, t) || noted[t.ID] || len(change.Replicas)-len(change.Removing) >= len(p.Replicas)-len(p.Removing) {
			continue
		}
		noted[t.ID] = true
		notes := image.TopicNotes(t)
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
	for _, keys := range grownTopics {
		if t, ok := image.Topic(keys.Name); ok {
			if notes := image.TopicNotes(t); notes.Has(declinedNote(broker)) {
				records = append(records, notes.Remove(declinedNote(broker)))
			}
		}
	}
	return records
}

// noteChosenMinISR returns the notes to write together with an operator's config change. If the change
// covers min.insync.replicas of an internal topic, the controller no longer adjusts that config by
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
