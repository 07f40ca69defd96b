package metadata

import "strconv"

// HeldBackNotes has a note for each broker that has joined with other settings than the cluster's; see package agreement.
var HeldBackNotes = notesNamed("held.back")

func heldBackNote(broker int32) note { return note{HeldBackNotes.Name, strconv.Itoa(int(broker))} }

// HeldBackRecord returns the record that holds a broker back, or releases it.
func HeldBackRecord(broker int32, held bool) Record {
	if held {
		return heldBackNote(broker).set("true")
	}
	return heldBackNote(broker).remove()
}

// HeldBack reports whether a broker is held back.
func (m *MetadataImage) HeldBack(broker int32) bool { return heldBackNote(broker).in(m) != "" }

// HeldBackBrokers lists the brokers that are held back.
func (m *MetadataImage) HeldBackBrokers() (ids []int32) {
	for _, name := range m.Notes(HeldBackNotes.Name).Names() {
		id, _ := strconv.ParseInt(name, 10, 32) // only HeldBackRecord writes the notes
		ids = append(ids, int32(id))
	}
	return ids
}
