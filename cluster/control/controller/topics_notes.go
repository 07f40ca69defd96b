package controller

import (
	"slices"
	"strconv"

	"kserver/cluster/metadata"
)

// notes is a named set of values in which the controller keeps its own state. They are stored as configs
// of type metadata.ResourceNotes.
type notes struct {
	resource metadata.ConfigResource
	values   map[string]string
}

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

func notesNamed(image *metadata.MetadataImage, name string) notes {
	r := metadata.ConfigResource{Type: metadata.ResourceNotes, Name: name}
	return notes{r, image.Configs(r)}
}

// notesOf returns the notes of a topic.
func notesOf(image *metadata.MetadataImage, t *metadata.Topic) notes {
	return notesNamed(image, t.ID.String())
}

func (n notes) has(name string) bool {
	_, ok := n.values[name]
	return ok
}

// clear returns the records that remove all the notes.
func (n notes) clear() (records []metadata.Record) {
	for _, name := range sortedKeys(n.values) {
		records = append(records, n.remove(name))
	}
	return records
}

// withoutLastNotes returns records without the notes at their end.
func withoutLastNotes(records []metadata.Record) []metadata.Record {
	for ; len(records) > 0; records = records[:len(records)-1] {
		if r, ok := records[len(records)-1].(*metadata.ConfigRecord); !ok || r.Resource.Type != metadata.ResourceNotes {
			break
		}
	}
	return records
}

func (n notes) set(name, value string) metadata.Record {
	return &metadata.ConfigRecord{Resource: n.resource, Name: name, Value: &value}
}

func (n notes) remove(name string) metadata.Record {
	return &metadata.ConfigRecord{Resource: n.resource, Name: name}
}

func declinedNote(broker int32) string { return noteDeclined + strconv.Itoa(int(broker)) }

func (n notes) declined(broker int32) bool { return n.has(declinedNote(broker)) }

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
		notes := notesOf(image, t)
		for _, b := range image.Brokers() {
			if !notes.declined(b.ID) {
				records = append(records, notes.set(declinedNote(b.ID), ""))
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
			if notes := notesOf(image, t); notes.declined(broker) {
				records = append(records, notes.remove(declinedNote(broker)))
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
	notes := notesOf(image, t)
	return []metadata.Record{notes.set(noteMinISRChosen, ""), notes.remove(noteMinISRBefore)}
}
