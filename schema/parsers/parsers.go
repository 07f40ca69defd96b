// Package parsers joins the parsers for Avro, Protobuf and JSON schemas. Their libraries are large, so only the packages that compose
// a node or a client import it.
package parsers

import (
	"fmt"

	"kserver/schema"
	"kserver/schema/avro"
	"kserver/schema/format"
	"kserver/schema/jsonschema"
	"kserver/schema/protobuf"
)

// All parses every type of schema.
var All schema.Parser = all{}

type all struct{}

// Parse implements schema.Parser.
func (all) Parse(t schema.Type, text string, dependencies []format.Dependency) (s format.Schema, err error) {
	if err := checkSize(text, dependencies); err != nil {
		return nil, err
	}
	defer func() {
		if cause := recover(); cause != nil { // the parsers are libraries, and the text is a user's
			s, err = nil, fmt.Errorf("the parser has failed: %v", cause)
		}
	}()
	switch t {
	case schema.Avro:
		return avro.Parse(text, dependencies)
	case schema.JSON:
		return jsonschema.Parse(text, dependencies)
	case schema.Protobuf:
		return protobuf.Parse(text, dependencies)
	}
	return nil, fmt.Errorf("unknown schema type %q: use %s, %s or %s", t, schema.Avro, schema.JSON, schema.Protobuf)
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
