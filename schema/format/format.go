// Package format defines what the schema formats have in common: the interface of a parsed schema, and the
// limits on its size. Avro, Protobuf and JSON Schema implement it in their own packages.
package format

import "errors"

const (
	// MaxTextBytes limits the text of one schema.
	MaxTextBytes = 1 << 20
	// MaxTotalBytes limits the texts of a schema and of all its dependencies, and MaxDependencies their number.
	MaxTotalBytes   = 8 << 20
	MaxDependencies = 1000
	// MaxDepth limits the nesting of a schema's text, and of a value.
	MaxDepth = 200
	// MaxReasons limits the reasons in a verdict.
	MaxReasons = 50
)

// ErrTooComplex means that a job was given up, because it would take too much time or memory.
var ErrTooComplex = errors.New("the schema is too complex")

// ErrAmbiguous means that a record may be one of two Protobuf messages, depending on its producer.
var ErrAmbiguous = errors.New("the message index is ambiguous")

// Dependency is a schema that another one refers to, directly or not.
type Dependency struct {
	// Name is what the referring schema calls it: a type in Avro, an import in Protobuf, a $ref in JSON Schema.
	Name string
	Text string
}

// Schema is a parsed schema with its dependencies. It is immutable, and safe for concurrent use.
type Schema interface {
	// Text returns the form that a registry stores. Texts that differ only in spelling, such as white space, have
	// the same form. Parsing it gives the same form again.
	Text() string
	// Normalized is like Text, but also removes differences without meaning, such as the order of properties.
	Normalized() string
	// Names returns the record names for RecordNameStrategy. The first is the default. There may be none.
	Names() []string
	// Check returns the reasons why this schema cannot read what writer wrote, or none if it can. writer
	// has the same format.
	//
	// Errors: ErrTooComplex.
	Check(writer Schema, policy Policy) ([]Reason, error)
	// ToJSON decodes the payload that follows a schema id into JSON of at most maxBytes.
	ToJSON(payload []byte, maxBytes int) ([]byte, error)
	// FromJSON is the reverse of ToJSON. name is one of Names, or "" for the default.
	FromJSON(value []byte, name string) (payload []byte, _ error)
}

// Validator is a Schema of a format that has stricter rules for a new schema than for a stored one.
type Validator interface {
	// Validate reports a mistake that parsing tolerates.
	Validate() error
}

// Origin says whether a Protobuf schema may be what Karapace has left of a descriptor.
type Origin uint8

// The origins.
const (
	Whole      Origin = iota // text with something that Karapace drops
	Bare                     // text without it
	Stripped                 // bare text with a trace of Karapace, such as a map entry without its option
	Descriptor               // not text
)

// ArrayTaker is a Schema of a format in which a whole key or value can be an array.
type ArrayTaker interface {
	// TakesArray reports whether FromJSON may accept a JSON array.
	TakesArray() bool
}

// Policy is Confluent's compatibilityPolicy. Only JSON Schema has rules that depend on it.
type Policy uint8

// The policies.
const (
	Strict Policy = iota
	Lenient
)

// LogicalTypeMismatch is the Type of a Reason that other registries do not know, so a subject's history may have it.
const LogicalTypeMismatch = "LOGICAL_TYPE_MISMATCH"

// Reason is one cause of an incompatibility.
type Reason struct {
	// Type is Confluent's errorType, such as READER_FIELD_MISSING_DEFAULT_VALUE.
	Type string
	// Path locates the cause in the schema.
	Path string
	// Text explains the cause, and what to do if that is not obvious. It calls the schemas Reader and Writer.
	Text string
}

// Reader and Writer stand for the two schemas in Reason.Text. The caller replaces them with "new" and "old". No
// user's text can be mistaken for them if it is quoted with %q.
const (
	Reader = "\x00r"
	Writer = "\x00w"
)
