package payload

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Shown is a decoded key or value.
type Shown struct {
	// Format is the detected format, such as JSON or Avro.
	Format string
	// Text is the display form: indented JSON, plain text, or a hex dump.
	Text string
	// Schema names the schema that was used, "" if none.
	Schema string
	// Problem explains why the bytes could not be decoded in their apparent format.
	Problem string
	// Cut reports that Text is truncated.
	Cut bool
}

// Input is a key or a value.
type Input struct {
	Bytes []byte // nil for null
	// Size is the full size if Bytes is truncated, else 0.
	Size int
	// Key is set for keys, which are often numbers.
	Key bool
}

const (
	// maxBytes limits the input that is decoded. It exceeds a broker's default message.max.bytes.
	maxBytes = 2 << 20
	// maxText limits the text of a decoded value, and maxDump limits the bytes shown in a hex dump.
	maxText = 4 << 20
	maxDump = 4 << 10
)

// Show detects the format of in and decodes it. schemas may be nil.
func Show(in Input, schemas Schemas) Shown {
	b := in.Bytes
	switch {
	case b == nil:
		return Shown{Format: "null"}
	case len(b) == 0:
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
	for _, decode := range []func([]byte, Schemas) (Shown, bool){registered, container, singleObject} {
		s, is := decode(b, schemas)
		if is && s.Problem == "" {
			return s
		}
		if problem == "" {
			problem = s.Problem
		}
	}
	s := plain(b)
	if n, ok := number(b); in.Key && ok && s.Format == formatBytes {
		return n
	}
	if s.Format == formatBytes { // text and JSON need no explanation
		s.Problem = problem
	}
	return s
}

const formatBytes = "bytes"

// plain shows bytes without a schema.
func plain(b []byte) Shown {
	if !isText(b) {
		return dump(b)
	}
	if first := bytes.TrimLeft(b, " \t\r\n"); len(first) > 0 && strings.IndexByte(`{["`, first[0]) >= 0 {
		if text, ok := indentJSON(b); ok {
			return Shown{Format: "JSON", Text: text}
		}
	}
	return Shown{Format: "text", Text: string(b)}
}

// isText reports whether bytes are UTF-8 that a page can show.
func isText(b []byte) bool {
	if !utf8.Valid(b) {
		return false
	}
	for _, r := range string(b) {
		if unicode.IsControl(r) && r != '\n' && r != '\r' && r != '\t' {
			return false
		}
	}
	return true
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

// dump shows bytes in hexadecimal and as text, side by side.
func dump(b []byte) Shown {
	s := Shown{Format: formatBytes, Cut: len(b) > maxDump}
	s.Text = hex.Dump(b[:min(len(b), maxDump)])
	return s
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
