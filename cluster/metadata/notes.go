package metadata

import "strconv"

// note is the place of one value of the controller's own state: a config of a resource of type ResourceNotes. The file
// that owns a note declares it, and TestNotesAreStable pins its name and bytes.
type note struct{ resource, name string }

func notesNamed(resource string) ConfigResource { return ConfigResource{ResourceNotes, resource} }

// in returns the value of the note, or "" if the image lacks it.
func (n note) in(m *MetadataImage) string { return m.configs[notesNamed(n.resource)][n.name] }

// intIn returns the value of a numeric note, or 0 if the image lacks it.
func (n note) intIn(m *MetadataImage) int64 {
	number, _ := strconv.ParseInt(n.in(m), 10, 64)
	return number
}

func (n note) set(value string) Record {
	return &ConfigRecord{Resource: notesNamed(n.resource), Name: n.name, Value: &value}
}

func (n note) setInt(number int64) Record { return n.set(strconv.FormatInt(number, 10)) }

func (n note) remove() Record { return &ConfigRecord{Resource: notesNamed(n.resource), Name: n.name} }
