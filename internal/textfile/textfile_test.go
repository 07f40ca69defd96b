package textfile

import (
	"io"
	"strings"
	"testing"
)

func TestMarks(t *testing.T) {
	for saved, want := range map[string]string{
		"": "", "a": "a", "\xff\n\xef\xbb": "\xff\n\xef\xbb", "\ufeff": "", "\ufeffä\xff\ufeff": "ä\xff\ufeff",
		"\xff\xfe\xe4\x00": "ä", "\xfe\xff\x00\xe4": "ä", "\xff\xfea\x00b": "a\ufffd",
	} {
		read, err := io.ReadAll(NewReader(strings.NewReader(saved)))
		if decoded := Decode(saved); decoded != want || string(read) != want || err != nil {
			t.Errorf("%q is decoded as %q, and read as %q, %v", saved, decoded, read, err)
		}
	}
}
