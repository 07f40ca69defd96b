package protobuf

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"kserver/schema/format"
)

const (
	// maxCheckSteps limits the fields and messages that one check visits.
	maxCheckSteps = 5_000_000
	// maxCheckDepth limits a chain of imported messages in which each has a field of the next.
	maxCheckDepth = 10_000

	reader = "the " + format.Reader + " schema"
	writer = "the " + format.Writer + " schema"
)

// Check applies Confluent's rules. Messages are matched by name, and fields by number. Enums, services,
// extensions and options may change freely.
func (s *Schema) Check(other format.Schema, _ format.Policy) ([]format.Reason, error) {
	written, ok := other.(*Schema)
	if !ok {
		return nil, errors.New("the other schema is not a Protobuf schema")
	}
	c := &checker{reader: s.recordFile(), writer: written.recordFile(), broken: map[messagePair]bool{}}
	if r, w := c.reader.Package(), c.writer.Package(); r != w {
		c.refuse("PACKAGE_CHANGED", "#/", "The package is %q in %s, but %q in %s", r, reader, w, writer)
	}
	c.messages(c.reader, c.writer)
	if c.exhausted() && len(c.reasons) == 0 {
		return nil, format.ErrTooComplex
	}
	return c.reasons, nil
}

// checker compares the reader's schema, r in its methods, with the writer's, w.
type checker struct {
	reader, writer protoreflect.FileDescriptor
	broken         map[messagePair]bool // the verdicts so far; false during the comparison, which ends cycles
	reasons        []format.Reason
	steps, depth   int
}

type messagePair struct {
	r, w protoreflect.MessageDescriptor
}

func (c *checker) exhausted() bool { return c.steps > maxCheckSteps }

func (c *checker) refuse(errorType, path, text string, args ...any) {
	if len(c.reasons) < format.MaxReasons {
		c.reasons = append(c.reasons, format.Reason{Type: errorType, Path: path, Text: unescape(fmt.Sprintf(text, args...))})
	}
}

// pathOf returns Confluent's path of a message, a oneof or a field, such as #/Order/Line/payment/3.
func pathOf(d protoreflect.Descriptor) string {
	f, ok := d.(protoreflect.FieldDescriptor)
	if !ok {
		return "#/" + strings.ReplaceAll(localName(d), ".", "/")
	}
	if o := oneofOf(f); o != nil {
		return pathOf(o) + "/" + number(f.Number())
	}
	return pathOf(f.Parent()) + "/" + number(f.Number())
}

func describe(f protoreflect.FieldDescriptor) string {
	return fmt.Sprintf("%q (number %d)", f.FullName(), f.Number())
}

// messages compares the messages that two scopes declare.
func (c *checker) messages(r, w scope) {
	c.steps += w.Messages().Len() + w.Extensions().Len()
	entries := map[protoreflect.MessageDescriptor]bool{} // Karapace declares those of maps
	if m, ok := w.(protoreflect.MessageDescriptor); ok {
		for _, f := range all(m.Fields()) {
			entries[f.Message()] = entries[f.Message()] || hasEntries(f)
		}
	}
	for _, written := range declaredMessages(w) {
		if read := r.Messages().ByName(written.Name()); read != nil && !read.IsMapEntry() {
			c.message(read, written)
		} else if !entries[written] && !strings.HasPrefix(string(written.Name()), placeholderPrefix) { // neither is a record's type
			c.refuse("MESSAGE_REMOVED", pathOf(written), "The message %q of %s is missing in %s", written.FullName(), writer, reader)
		}
	}
}

// message compares two messages once, and reports whether they are compatible.
func (c *checker) message(r, w protoreflect.MessageDescriptor) bool {
	pair := messagePair{r, w}
	if broken, seen := c.broken[pair]; seen {
		return !broken
	}
	if c.steps += 10 + r.Fields().Len() + w.Fields().Len(); c.depth >= maxCheckDepth {
		c.steps += maxCheckSteps
	}
	if c.exhausted() || len(c.reasons) == format.MaxReasons {
		return true
	}
	c.broken[pair] = false
	before := len(c.reasons)
	c.depth++
	c.oneofs(r, w)
	c.fields(r, w)
	c.messages(r, w)
	c.depth--
	c.broken[pair] = len(c.reasons) > before
	return !c.broken[pair]
}

// oneofs refuses a oneof whose fields the writer can set together, and one that has lost a field.
func (c *checker) oneofs(r, w protoreflect.MessageDescriptor) {
	for _, o := range all(r.Oneofs()) {
		plain, origins := 0, map[protoreflect.OneofDescriptor]bool{}
		for _, f := range all(o.Fields()) {
			if written := w.Fields().ByNumber(f.Number()); written != nil && oneofOf(written) != nil {
				origins[oneofOf(written)] = true
			} else if written != nil {
				plain++
			}
		}
		const text = "The oneof %q of %s has fields that %s can set together, and only one of them would be read"
		if plain > 1 {
			c.refuse("MULTIPLE_FIELDS_MOVED_TO_ONEOF", pathOf(o), text, o.FullName(), reader, writer)
		} else if plain+len(origins) > 1 {
			c.refuse("FIELD_MOVED_TO_EXISTING_ONEOF", pathOf(o), text, o.FullName(), reader, writer)
		}
	}
	for _, o := range all(w.Oneofs()) {
		isRead := func(f protoreflect.FieldDescriptor) bool { return r.Fields().ByNumber(f.Number()) != nil }
		lost := slices.DeleteFunc(all(o.Fields()), isRead)
		kept := r.Oneofs().ByName(o.Name())
		if o.IsSynthetic() || len(lost) == o.Fields().Len() && (kept == nil || kept.IsSynthetic()) {
			continue // a whole oneof may be removed
		}
		for _, f := range lost {
			c.refuse("ONEOF_FIELD_REMOVED", pathOf(f), "The field %s is in the oneof %q of %s, but is missing in %s. "+
				"Keep it, and mark it as deprecated", describe(f), o.Name(), writer, reader)
		}
	}
}

func isRequired(f protoreflect.FieldDescriptor) bool { return f.Cardinality() == protoreflect.Required }

func (c *checker) fields(r, w protoreflect.MessageDescriptor) {
	for _, f := range all(w.Fields()) {
		if isRequired(f) && r.Fields().ByNumber(f.Number()) == nil {
			c.refuse("REQUIRED_FIELD_REMOVED", pathOf(f), "The required field %s of %s is missing in %s", describe(f), writer, reader)
		}
	}
	for _, f := range all(r.Fields()) {
		written := w.Fields().ByNumber(f.Number())
		switch {
		case written == nil && isRequired(f):
			c.refuse("REQUIRED_FIELD_ADDED", pathOf(f), "The required field %s of %s is missing in %s. Make it optional",
				describe(f), reader, writer)
		case written != nil && c.fieldTypes(f, f, written):
			c.labels(f, written)
		}
	}
}

func (c *checker) labels(r, w protoreflect.FieldDescriptor) {
	const text = "The field %s is %v in %s, but %v in %s"
	switch {
	case r.Cardinality() == w.Cardinality():
	case isNumber(r) && (r.IsList() || w.IsList() || r.HasOptionalKeyword() || w.HasOptionalKeyword()):
		c.refuse("FIELD_NUMERIC_LABEL_CHANGED", pathOf(r), text, describe(r), r.Cardinality(), reader, w.Cardinality(), writer)
	case isRequired(r):
		c.refuse("REQUIRED_FIELD_ADDED", pathOf(r), text, describe(r), r.Cardinality(), reader, w.Cardinality(), writer)
	}
}

// fieldTypes compares the types of r and w, which are the reader's field and its counterpart, or the keys or
// values of those. It reports whether they are compatible.
func (c *checker) fieldTypes(field, r, w protoreflect.FieldDescriptor) bool {
	refuse := func(errorType string) bool {
		what := "The field"
		if r != field {
			what = fmt.Sprintf("The %s of the map", r.Name())
		}
		c.refuse(errorType, pathOf(field), "%s %s has the type %s in %s, but %s in %s. Use a new field number for another type",
			what, describe(field), typeText(r), reader, typeText(w), writer)
		return false
	}
	switch {
	case (r.IsMap() || w.IsMap()) && hasEntries(r) && hasEntries(w):
		read, written := r.Message().Fields(), w.Message().Fields()
		keys := c.fieldTypes(field, read.Get(0), written.Get(0))
		return c.fieldTypes(field, read.Get(1), written.Get(1)) && keys
	case r.IsMap() != w.IsMap(), (r.Message() == nil) != (w.Message() == nil), r.Message() != nil && r.Kind() != w.Kind():
		return refuse("FIELD_KIND_CHANGED")
	case r.Message() == nil:
		return encoding(r.Kind()) == encoding(w.Kind()) || refuse("FIELD_SCALAR_KIND_CHANGED")
	case localName(r.Message()) != localName(w.Message()):
		return refuse("FIELD_NAMED_TYPE_CHANGED")
	case r.Message().ParentFile() == c.reader && w.Message().ParentFile() == c.writer && !isGroup(w):
		return true // compared where it is declared
	case !c.message(r.Message(), w.Message()):
		c.refuse("FIELD_NAMED_TYPE_CHANGED", pathOf(field), "The field %s has the type %s, which in %s cannot read that of %s",
			describe(field), typeText(r), reader, writer)
		return false
	}
	return true
}

func typeText(f protoreflect.FieldDescriptor) string {
	switch {
	case f.IsMap():
		return "map<" + typeText(f.MapKey()) + ", " + typeText(f.MapValue()) + ">"
	case f.Message() != nil:
		return fmt.Sprintf("%v %s", f.Kind(), f.Message().FullName())
	case f.Enum() != nil:
		return fmt.Sprintf("enum %s", f.Enum().FullName())
	}
	return f.Kind().String()
}

func isNumber(f protoreflect.FieldDescriptor) bool {
	return f.Message() == nil && encoding(f.Kind()) != protoreflect.BytesKind
}

// encoding returns the same kind for all scalar types that can read each other's values.
func encoding(k protoreflect.Kind) protoreflect.Kind {
	switch k {
	case protoreflect.Int32Kind, protoreflect.Uint32Kind, protoreflect.Uint64Kind, protoreflect.BoolKind, protoreflect.EnumKind:
		return protoreflect.Int64Kind
	case protoreflect.Sint32Kind:
		return protoreflect.Sint64Kind
	case protoreflect.Sfixed32Kind:
		return protoreflect.Fixed32Kind
	case protoreflect.Sfixed64Kind:
		return protoreflect.Fixed64Kind
	case protoreflect.StringKind:
		return protoreflect.BytesKind
	}
	return k
}
