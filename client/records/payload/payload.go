package payload

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Shown is a decoded key or value.
type Shown struct {
	// Format is the detected format, such as JSON or Avro.
	Format string
	// Text is the display form: indented JSON, plain text, or a hex dump.
	Text string
	// JSON reports that Text is JSON, or a sequence of JSON values.
	JSON bool
	// Schema names the schema that was used, "" if none.
	Schema string
	// Problem explains why the bytes could not be decoded in their apparent format.
	Problem string
	// Cut reports that Text is truncated.
	Cut bool
	// Protobuf is the payload of a Protobuf message, for ProtobufFields.
	Protobuf []byte
}

// Verbatim reports whether Text is the bytes themselves, apart from the white space of JSON. Any other
// text needs its Format beside it: the number 42 is not the text "42".
func (s Shown) Verbatim() bool {
	return s.Schema == "" && (s.Format == formatText || s.Format == formatJSON)
}

// Truncate limits Text to n bytes, and releases the memory of the rest.
func (s *Shown) Truncate(n int) {
	if len(s.Text) > n {
		s.Text, s.Cut = strings.Clone(strings.ToValidUTF8(s.Text[:n], "")), true
	}
}

// Input is a key or a value.
type Input struct {
	Bytes []byte // nil for null
	// Size is the full size if Bytes is truncated, else 0.
	Size int
	// Key is set for keys, which are often numbers.
	Key bool
	// SchemaHeader is the value of the header that holds the schema's id, or nil.
	SchemaHeader []byte
	// Subject is the usual subject of the schema, which Record sets.
	Subject string
}

const (
	// maxBytes limits the input that is decoded. It exceeds a broker's default message.max.bytes.
	maxBytes = 2 << 20
	// maxText limits the text of a decoded value.
	maxText = 4 << 20
)

// Show detects the format of in and decodes it. schemas may be nil.
func Show(in Input, schemas Schemas) Shown {
	b := in.Bytes
	switch {
	case b == nil:
		return Shown{Format: FormatNull}
	case len(b) == 0 && in.SchemaHeader == nil:
		return Shown{Format: "empty"}
	case in.Size > len(b):
		s := plain(trimRune(b))
		s.Cut = true
		return s
	case len(b) > maxBytes:
		s := plain(trimRune(b[:maxBytes]))
		s.Cut = true
		return s
	}
	var problem string
	for _, decode := range []func(Input, Schemas) (Shown, bool){registered, container, singleObject} {
		s, is := decode(in, schemas)
		if is && s.Format != "" {
			return s
		}
		if problem == "" {
			problem = s.Problem
		}
	}
	if n, ok := number(b); in.Key && ok && !IsText(b) {
		return n
	}
	s := plain(b)
	if s.Format == formatBytes { // text and JSON need no explanation
		s.Problem = problem
	}
	return s
}

// Header decodes the value of a header.
func Header(value []byte) Shown { return Show(Input{Bytes: value, Key: true}, nil) }

// Some values of Shown.Format.
const (
	FormatNull     = "null"
	FormatProtobuf = "Protobuf"
	formatBytes    = "bytes in hex"
	formatJSON     = "JSON"
	formatText     = "text"
)

// StartsLikeJSON reports whether text begins like a JSON object, array or string.
func StartsLikeJSON(text []byte) bool {
	text = bytes.TrimLeft(text, jsonSpace)
	return len(text) > 0 && strings.IndexByte(`{["`, text[0]) >= 0
}

// plain shows bytes without a schema.
func plain(b []byte) Shown {
	if !IsText(b) {
		return dump(b)
	}
	if StartsLikeJSON(b) {
		if text, ok := indentJSON(b); ok {
			return Shown{Format: formatJSON, Text: text, JSON: true}
		}
	}
	return Shown{Format: formatText, Text: string(b)}
}

// IsText reports whether bytes are UTF-8 that a page can show. Show changes nothing in such bytes but
// the white space of JSON.
func IsText(b []byte) bool {
	for i, c := range b {
		if c >= ' ' && c < 0x7f {
			continue
		}
		// The control characters from U+0080 to U+009F are encoded as 0xc2 and the code point.
		if c < ' ' && c != '\n' && c != '\r' && c != '\t' || c == 0x7f || c < 0xa0 && i > 0 && b[i-1] == 0xc2 {
			return false
		}
	}
	return utf8.Valid(b)
}

// trimRune drops an incomplete UTF-8 character at the end.
func trimRune(b []byte) []byte {
	for i := 1; i <= min(utf8.UTFMax-1, len(b)); i++ {
		if last := b[len(b)-i:]; utf8.RuneStart(last[0]) {
			if !utf8.FullRune(last) {
				return b[:len(b)-i]
			}
			break
		}
	}
	return b
}

// number reads what Kafka's IntegerSerializer and LongSerializer write.
func number(b []byte) (Shown, bool) {
	switch len(b) {
	case 4:
		return Shown{Format: "32-bit number", Text: strconv.Itoa(int(int32(binary.BigEndian.Uint32(b))))}, true
	case 8:
		return Shown{Format: "64-bit number", Text: strconv.FormatInt(int64(binary.BigEndian.Uint64(b)), 10)}, true
	}
	return Shown{}, false
}

// safely calls a decoder and converts a panic into an error, so that a malformed record cannot crash
// the process.
func safely(decode func() (string, error)) (text string, err error) {
	defer func() {
		if fault := recover(); fault != nil {
			text, err = "", fmt.Errorf("the decoder failed: %v", fault)
		}
	}()
	return decode()
}
