package jsonschema

import (
	"errors"

	"kserver/schema/format"
)

func (s *schema) Check(writer format.Schema, policy format.Policy) ([]format.Reason, error) {
	if w, ok := writer.(*schema); ok && w.digest == s.digest {
		return nil, nil
	}
	return nil, errors.ErrUnsupported
}
