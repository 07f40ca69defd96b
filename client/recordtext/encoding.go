package recordtext

import (
	"bufio"
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// utf8Text reads a file of text as UTF-8. Windows begins such files with a byte order mark, which is no part of the
// text and says whether the rest is UTF-8 or UTF-16. Without a mark the bytes stay as they are.
type utf8Text struct {
	src  *bufio.Reader
	text io.Reader // nil before the first read
}

func newUTF8Text(src io.Reader) *utf8Text { return &utf8Text{src: bufio.NewReader(src)} }

// Read implements io.Reader.
func (t *utf8Text) Read(p []byte) (int, error) {
	if t.text == nil {
		t.text = t.src
		switch {
		case t.begins("\xff\xfe"), t.begins("\xfe\xff"):
			t.text = transform.NewReader(t.src, unicode.UTF16(unicode.LittleEndian, unicode.ExpectBOM).NewDecoder())
		case t.begins("\xef\xbb\xbf"):
			if _, err := t.src.Discard(3); err != nil {
				return 0, err
			}
		}
	}
	return t.text.Read(p)
}

// begins reports whether the text begins with mark. It waits for no more bytes than it takes to tell: someone may be
// typing them.
func (t *utf8Text) begins(mark string) bool {
	for i := range len(mark) {
		if b, err := t.src.Peek(i + 1); err != nil || b[i] != mark[i] {
			return false
		}
	}
	return true
}
