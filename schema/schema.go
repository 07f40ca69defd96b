// Package schema names the types of schemas, and knows how records refer to them. With the
// packages below it, it is the part of the schema registry that needs neither a broker nor HTTP.
package schema

import (
	"strings"

	"kserver/schema/format"
)

// Type is a schema format, as the registry's API names it.
type Type string

// The schema types.
const (
	Avro     Type = "AVRO"
	JSON     Type = "JSON"
	Protobuf Type = "PROTOBUF"
)

// Reference names the version of a subject that a schema depends on.
type Reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// Parser parses schemas of all types. It is parsers.All, which is passed in because its libraries are large.
type Parser interface {
	// Parse parses a schema. dependencies are all the schemas that it refers to, each after its own dependencies.
	// Nothing else is ever read, whatever the schema imports.
	Parse(t Type, text string, dependencies []format.Dependency) (format.Schema, error)
	// PropagateTags returns a text of s that also has the inline tags of previous, which is of the same type. parse parses
	// a text with the dependencies of s.
	PropagateTags(s, previous format.Schema, parse func(text string) (format.Schema, error)) (string, error)
}

// Validate checks a schema that is about to be registered. Parse tolerates some mistakes, such as a default
// of the wrong type in Avro, because other registries have stored schemas with them.
func Validate(s format.Schema) error {
	if v, ok := s.(format.Validator); ok {
		return v.Validate()
	}
	return nil
}

// IsDescriptor reports whether a Protobuf schema is given as a descriptor in base64: .proto text needs one of these characters.
func IsDescriptor(text string) bool { return !strings.ContainsAny(text, ";{") }
