package metadata

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
)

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

func (n note) setJSON(value any) Record {
	text, err := json.Marshal(value)
	if err != nil {
		panic(err) // plain values always encode
	}
	return n.set(string(text))
}

// jsonIn decodes the value of setJSON, and reports whether the image has it.
func (n note) jsonIn(m *MetadataImage, into any) bool {
	text := n.in(m)
	return text != "" && json.Unmarshal([]byte(text), into) == nil
}

func (n note) remove() Record { return &ConfigRecord{Resource: notesNamed(n.resource), Name: n.name} }

// numbersPerNote keeps a note below the 32,767 bytes that Kafka allows for a string.
const numbersPerNote = 1000

// chunk returns the note that holds the ith chunk of a list.
func (n note) chunk(i int) note {
	if i > 0 {
		n.name += "." + strconv.Itoa(i)
	}
	return n
}

// setList returns the records that write a list of numbers. It must not replace a longer list.
func (n note) setList(numbers []int64) (records []Record) {
	for chunk := range slices.Chunk(numbers, numbersPerNote) {
		texts := make([]string, len(chunk))
		for i, number := range chunk {
			texts[i] = strconv.FormatInt(number, 10)
		}
		records = append(records, n.chunk(len(records)).set(strings.Join(texts, ",")))
	}
	return records
}

// listIn returns the numbers of setList, or nil if the image lacks the note.
func (n note) listIn(m *MetadataImage) (numbers []int64) {
	for i := 0; n.chunk(i).in(m) != ""; i++ {
		numbers = append(numbers, n.chunk(i).numbersIn(m)...)
	}
	return numbers
}

// numbersIn returns the numbers of one chunk of a list.
func (n note) numbersIn(m *MetadataImage) (numbers []int64) {
	for text := range strings.FieldsFuncSeq(n.in(m), func(r rune) bool { return r == ',' }) {
		number, _ := strconv.ParseInt(text, 10, 64) // only setList writes the notes
		numbers = append(numbers, number)
	}
	return numbers
}

// Notes holds the notes of one resource, for an owner in another package.
type Notes struct {
	Resource ConfigResource
	Values   map[string]string
}

// Notes returns the notes of a resource.
func (m *MetadataImage) Notes(resource string) Notes {
	return Notes{notesNamed(resource), m.configs[notesNamed(resource)]}
}

// TopicNotes returns the notes that are deleted with a topic.
func (m *MetadataImage) TopicNotes(t *Topic) Notes { return m.Notes(t.ID.String()) }

// Has reports whether a note exists.
func (n Notes) Has(name string) bool {
	_, ok := n.Values[name]
	return ok
}

// Names lists the notes in order.
func (n Notes) Names() []string { return slices.Sorted(maps.Keys(n.Values)) }

// Set returns the record that writes a note.
func (n Notes) Set(name, value string) Record { return note{n.Resource.Name, name}.set(value) }

// Remove returns the record that removes a note.
func (n Notes) Remove(name string) Record { return note{n.Resource.Name, name}.remove() }

// Clear returns the records that remove all the notes.
func (n Notes) Clear() (records []Record) {
	for _, name := range n.Names() {
		records = append(records, n.Remove(name))
	}
	return records
}
