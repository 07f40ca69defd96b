// Package schema parses Avro, Protobuf and JSON schemas, and knows how records refer to them. With the
// packages below it, it is the part of the schema registry that needs neither a broker nor HTTP.
package schema

import (
	"fmt"
	"strings"

	"kserver/schema/avro"
	"kserver/schema/format"
	"kserver/schema/jsonschema"
	"kserver/schema/protobuf"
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

// Parse parses a schema. dependencies are all the schemas that it refers to, each after its own dependencies.
// Nothing else is ever read, whatever the schema imports.
func Parse(t Type, text string, dependencies []format.Dependency) (s format.Schema, err error) {
	if err := checkSize(text, dependencies); err != nil {
		return nil, err
	}
	defer func() {
		if cause := recover(); cause != nil { // the parsers are libraries, and the text is a user's
			s, err = nil, fmt.Errorf("the parser has failed: %v", cause)
		}
	}()
	switch t {
	case Avro:
		return avro.Parse(text, dependencies)
	case JSON:
		return jsonschema.Parse(text, dependencies)
	case Protobuf:
		return protobuf.Parse(text, dependencies)
	}
	return nil, fmt.Errorf("unknown schema type %q: use %s, %s or %s", t, Avro, JSON, Protobuf)
}

// Validate checks a schema that is about to be registered. Parse tolerates some mistakes, such as a default
// of the wrong type in Avro, because other registries have stored schemas with them.
func Validate(s format.Schema) error {
	if v, ok := s.(format.Validator); ok {
		return v.Validate()
	}
	return nil
}

func checkSize(text string, dependencies []format.Dependency) error {
	total := len(text)
	for _, d := range dependencies {
		total += len(d.Text)
	}
	switch {
	case len(text) > format.MaxTextBytes:
		return fmt.Errorf("the schema has %d bytes, and the limit is %d", len(text), format.MaxTextBytes)
	case len(dependencies) > format.MaxDependencies:
		return fmt.Errorf("the schema refers to more than %d other schemas", format.MaxDependencies)
	case total > format.MaxTotalBytes:
		return fmt.Errorf("the schema and those that it refers to have %d bytes, and the limit is %d", total, format.MaxTotalBytes)
	}
	return nil
}

// IsDescriptor reports whether a Protobuf schema is given as a descriptor in base64: .proto text needs one of these characters.
func IsDescriptor(text string) bool { return !strings.ContainsAny(text, ";{") }
