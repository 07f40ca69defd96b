package jsonschema

import (
	"errors"

	"kserver/schema/format"
)

// Parse parses a schema; see schema.Parse.
func Parse(text string, dependencies []format.Dependency) (format.Schema, error) {
	return nil, errors.ErrUnsupported
}
