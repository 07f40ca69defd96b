package payload

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
)

var errProtobuf = errors.New("the payload is not Protobuf")

// protobufText decodes a Protobuf message after Confluent's header. It shows field numbers, like
// protoc --decode_raw, for a message that its schema cannot decode, and for filters by number.
func protobufText(b []byte) (string, error) {
	// The header continues with the index of the message type in the schema: a count and that many
	// numbers, or 0 for the first type.
	count, n := protowire.ConsumeVarint(b)
	if n < 0 {
		return "", errProtobuf
	}
	b = b[n:]
	for range min(protowire.DecodeZigZag(count), maxDepth) {
		if _, n = protowire.ConsumeVarint(b); n < 0 {
			return "", errProtobuf
		}
		b = b[n:]
	}
	var out strings.Builder
	if !appendMessage(&out, b, 0) {
		return "", errProtobuf
	}
	return out.String(), nil
}

// appendMessage writes the fields of a message, one per line. It returns false if b is not a message.
func appendMessage(out *strings.Builder, b []byte, depth int) bool {
	indent := strings.Repeat("  ", depth)
	for len(b) > 0 {
		number, kind, n := protowire.ConsumeTag(b)
		if n < 0 || out.Len() > maxText {
			return false
		}
		b = b[n:]
		fmt.Fprintf(out, "%s%d", indent, number)
		switch kind {
		case protowire.VarintType:
			var v uint64
			if v, n = protowire.ConsumeVarint(b); n >= 0 {
				fmt.Fprintf(out, ": %d\n", v)
			}
		case protowire.Fixed32Type:
			var v uint32
			if v, n = protowire.ConsumeFixed32(b); n >= 0 {
				fmt.Fprintf(out, ": %d (as a float %g)\n", v, math.Float32frombits(v))
			}
		case protowire.Fixed64Type:
			var v uint64
			if v, n = protowire.ConsumeFixed64(b); n >= 0 {
				fmt.Fprintf(out, ": %d (as a double %g)\n", v, math.Float64frombits(v))
			}
		case protowire.BytesType:
			var v []byte
			if v, n = protowire.ConsumeBytes(b); n >= 0 {
				appendField(out, v, indent, depth)
			}
		default: // groups, which are deprecated
			return false
		}
		if n < 0 {
			return false
		}
		b = b[n:]
	}
	return true
}

// appendField writes a length-delimited field as text, a message or bytes. Without the schema it has
// to guess which.
func appendField(out *strings.Builder, v []byte, indent string, depth int) {
	var inner strings.Builder
	switch {
	case IsText(v):
		fmt.Fprintf(out, ": %s\n", quote(v))
	case depth < 16 && appendMessage(&inner, v, depth+1):
		fmt.Fprintf(out, " {\n%s%s}\n", inner.String(), indent)
	default:
		fmt.Fprintf(out, ": 0x%x\n", v)
	}
}

// quote writes text as JSON does.
func quote(text []byte) string {
	var out strings.Builder
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false) // the templates escape HTML
	if err := encoder.Encode(string(text)); err != nil {
		panic(err) // every string has a JSON form
	}
	return strings.TrimSuffix(out.String(), "\n")
}
