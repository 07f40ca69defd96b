package catalog

import (
	"encoding/json"
	"fmt"
)

// The limits of a record. They are far above what a registry writes, but any producer may write to the topic.
const (
	// maxElements limits the elements of all arrays and objects. One of 3 bytes can take 200 when decoded.
	maxElements = 300_000
	// Each reference may get a copy of its subject's context.
	maxStoredReferences   = 10_000
	maxStoredSubjectBytes = 2 * maxSubjectBytes
	// maxKeyBytes keeps every record that Repairs returns within a batch. It allows an escape for each byte of a subject.
	maxKeyBytes = 8 * maxStoredSubjectBytes
)

var errTooManyElements = fmt.Errorf("it has more than %d JSON values", maxElements)

func decodeKey(text []byte) (k key, _ error) {
	if len(text) > maxKeyBytes {
		return k, fmt.Errorf("it has more than %d bytes", maxKeyBytes)
	}
	if err := json.Unmarshal(text, &k); err != nil {
		return k, err
	}
	k.Subject = canonical(k.Subject)
	if context, _ := Split(k.Subject); max(len(context), len(k.Context)) > maxStoredSubjectBytes {
		return k, fmt.Errorf("its context has more than %d bytes", maxStoredSubjectBytes)
	}
	return k, nil
}

// decode is json.Unmarshal for a target that has slices or maps.
func decode(text []byte, into any) error {
	if len(text) > maxElements && countElements(text) > maxElements {
		return errTooManyElements
	}
	return json.Unmarshal(text, into)
}

// countElements counts the elements of the arrays and objects in a JSON text. An empty array or object counts as one.
func countElements(text []byte) (n int) {
	inString := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			inString = !inString
		case !inString && (c == ',' || c == '[' || c == '{'):
			n++
		}
	}
	return n
}
