package recordtext

import (
	"bufio"
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// utf8Text reads text as UTF-8. Files from Windows may begin with a byte order mark, which is dropped
// and selects UTF-8 or UTF-16. Without a mark the bytes are unchanged.
type utf8Text struct {
	src  *bufio.Reader
	text io.Reader // nil before the first read
}

// UTF8 returns a reader of src that follows and drops a byte order mark.
func UTF8(src io.Reader) io.Reader { return &utf8Text{src: bufio.NewReader(src)} }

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

// begins reports whether the text begins with mark. It reads no more bytes than necessary, because the
// input may be a terminal.
func (t *utf8Text) begins(mark string) bool {
	for i := range len(mark) {
		if b, err := t.src.Peek(i + 1); err != nil || b[i] != mark[i] {
			return false
		}
	}
	return true
}
