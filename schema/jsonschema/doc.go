// Package jsonschema implements format.Schema for JSON Schema, drafts 4 to 2020-12.
package jsonschema
