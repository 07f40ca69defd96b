package payload

import (
	"testing"
	"unicode/utf8"
)

// FuzzShow checks that any bytes are rendered quickly, in a form that a page can show.
func FuzzShow(f *testing.F) {
	schemas := testRegistry(f)
	order := encodeOrder(f)
	for _, seed := range []string{
		named(1, order), named(2, `{"a":[1]}`), named(3, "\x00\x0a\x02hi\x10\x96\x01\x1a\x02\x08\x05"), `{"a":{"b":[1,2,{}]}}`, "text\n", "\x00\x00\x00\x01",
		"Obj\x01\x02\x16avro.schema\x0c\"long\"\x000123456789abcdef\x02\x02\x040123456789abcdef", "\xc3\x01" + "12345678" + order,
	} {
		f.Add([]byte(seed), []byte("\x00\x01\x00\x01g\x00\x01t\x00\x00\x00\x00"))
	}
	f.Fuzz(func(t *testing.T, value, key []byte) {
		for _, topic := range []string{"t", "__consumer_offsets", "__transaction_state"} {
			k, v := Record(topic, Input{Bytes: key}, Input{Bytes: value}, schemas)
			for _, s := range []Shown{k, v} {
				for range JSONFields([]byte(s.Text), "a.b") {
				}
				for range ProtobufFields(s.Protobuf, "3.1") {
				}
				if s.Format == "" || !utf8.ValidString(s.Text) || len(s.Text) > 2*maxText {
					t.Errorf("%q, problem %q, %d bytes of text", s.Format, s.Problem, len(s.Text))
				}
			}
		}
	})
}
