package payload

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
)

var errProtobuf = errors.New("it is no Protobuf")

// protobufText shows a Protobuf message behind Confluent's header by the numbers of its fields, in the manner of
// protoc --decode_raw. Names stand in the schema only.
func protobufText(b []byte) (string, error) {
	// The header goes on with the place of the message's type in the schema: a count and so many numbers, or 0 for the first.
	count, n := protowire.ConsumeVarint(b)
	if n < 0 {
		return "", errProtobuf
	}
	b = b[n:]
	for range min(protowire.DecodeZigZag(count), mostDepth) {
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

// appendMessage writes the fields of a message, each on a line. It returns false for what is no message.
func appendMessage(out *strings.Builder, b []byte, depth int) bool {
	indent := strings.Repeat("  ", depth)
	for len(b) > 0 {
		number, kind, n := protowire.ConsumeTag(b)
		if n < 0 || out.Len() > mostText {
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
		default: // groups, which nobody writes any more
			return false
		}
		if n < 0 {
			return false
		}
		b = b[n:]
	}
	return true
}

// appendField writes a field that is text, a message or bytes: the schema alone knows which.
func appendField(out *strings.Builder, v []byte, indent string, depth int) {
	var inner strings.Builder
	switch {
	case isText(v):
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
	encoder.SetEscapeHTML(false) // templates do that
	if err := encoder.Encode(string(text)); err != nil {
		panic(err) // every string has a JSON form
	}
	return strings.TrimSuffix(out.String(), "\n")
}
