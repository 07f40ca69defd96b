// Package textfile decodes text as editors save it. A byte order mark at the beginning selects UTF-8 or UTF-16, and is dropped.
// Without a mark, the bytes are unchanged.
package textfile

import (
	"bufio"
	"io"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// NewReader returns src in UTF-8.
func NewReader(src io.Reader) io.Reader { return &reader{src: bufio.NewReader(src)} }

// reader bypasses the decoder where no mark can begin. The decoder waits for three bytes, and would hold back a pipe's short first line.
type reader struct {
	src  *bufio.Reader
	text io.Reader
}

func (r *reader) Read(p []byte) (int, error) {
	if r.text == nil {
		first, err := r.src.Peek(1)
		if err != nil {
			return 0, err
		}
		r.text = r.src
		if first[0] >= utf8.RuneSelf {
			r.text = transform.NewReader(r.src, unicode.BOMOverride(transform.Nop))
		}
	}
	return r.text.Read(p)
}

// Decode returns text in UTF-8.
func Decode[T string | []byte](text T) T {
	decoded, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), []byte(text)) // invalid UTF-16 becomes U+FFFD, not an error
	return T(decoded)
}
