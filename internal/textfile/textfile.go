// Package textfile decodes text as editors save it. A byte order mark at the beginning selects UTF-8 or UTF-16, and is dropped.
// Without a mark, the bytes are unchanged.
package textfile

import (
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// NewReader returns src in UTF-8. Its first read waits for three bytes, or for the end of src.
func NewReader(src io.Reader) io.Reader {
	return transform.NewReader(src, unicode.BOMOverride(transform.Nop))
}

// Decode returns text in UTF-8.
func Decode[T string | []byte](text T) T {
	decoded, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), []byte(text)) // invalid UTF-16 becomes U+FFFD, not an error
	return T(decoded)
}
