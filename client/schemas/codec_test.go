package schemas

import (
	"strings"
	"testing"

	"kserver/schema"
)

// Earlier releases and other registries have stored such a text. Java reads the indexes of Line as those of Note.
func TestEncoderRefusesAmbiguousIndexes(t *testing.T) {
	var v Version
	v.Type, v.Text = schema.Protobuf, `message M { message First {} map<bool, bool> m = 1; message Line { message In {} } message Note {} }`
	for message, refused := range map[string]bool{"": false, "M": false, "M.First": false, "M.Line": true, "M.Line.In": true} {
		_, err := new(Client).NewEncoder(t.Context(), v, message)
		if (err != nil) != refused || refused && !strings.Contains(err.Error(), "another message") {
			t.Errorf("%q: got %v", message, err)
		}
	}
}
