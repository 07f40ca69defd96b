package protobuf

import (
	"bytes"
	"encoding/hex"
	"runtime"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"kserver/schema/format"
)

const orders = proto3 + `package shop;
	import "google/protobuf/any.proto"; import "google/protobuf/timestamp.proto"; import "google/protobuf/struct.proto";
	message Order { string order_id = 1; int64 count = 2; optional Order next = 3; }
	message Extras {
		map<string, int32> sizes = 1;
		message Inner { google.protobuf.Timestamp at = 1; google.protobuf.Any any = 2; google.protobuf.Struct free = 3; }
	}`

func TestJSON(t *testing.T) {
	s := mustParse(t, orders)
	for _, c := range []struct{ name, in, payload, out string }{
		{"", `{"orderId": "<é>", "count": 5}`, "000a043cc3a93e1005", `{"order_id":"<é>","count":"5"}`},
		{"shop.Order", `{"next": {}}`, "001a00", `{"order_id":"","count":"0","next":{"order_id":"","count":"0"}}`},
		{"Extras", `{"sizes": {"b": 2, "a": 1}}`, "02020a050a016110010a050a01621002", `{"sizes":{"a":1,"b":2}}`},
		{"shop.Extras.Inner", `{"at": "1970-01-01T00:00:01Z"}`, "0402020a020801", `{"at":"1970-01-01T00:00:01Z"}`},
		{"Extras.Inner", `{"free": {"a": null}}`, "0402021a090a070a016112020800", `{"free":{"a":null}}`},
		{
			"Extras.Inner", `{"any": {"@type": "x/shop.Order", "count": 1}}`, "04020212120a0c782f73686f702e4f7264657212021001",
			`{"any":{"@type":"x/shop.Order","order_id":"","count":"1"}}`,
		},
	} {
		payload, err := s.FromJSON([]byte(c.in), c.name)
		if err != nil || hex.EncodeToString(payload) != c.payload {
			t.Errorf("%s: got %x, %v; want %s", c.in, payload, err, c.payload)
		}
		if out, err := s.ToJSON(payload, len(c.out)); err != nil || string(out) != c.out {
			t.Errorf("got %s, %v; want %s", out, err, c.out)
		}
		if out, err := s.ToJSON(payload, len(c.out)-1); err == nil {
			t.Errorf("%s exceeds the limit", out)
		}
	}
}

func TestFieldNameComesBeforeJSONName(t *testing.T) {
	const swapped = proto3 + `message M { int32 a = 1 [json_name = "b"]; int32 b = 2 [json_name = "a"]; }`
	for _, c := range []struct{ schema, payload, text string }{
		{swapped, "\x00\x08\x01\x10\x02", `{"a":1,"b":2}`},
		{proto3 + `import "swapped"; message N { M m = 1; }`, "\x00\x0a\x02\x08\x01", `{"m":{"a":1,"b":0}}`},
		{`message M { optional int32 a_b = 1; optional int32 aB = 2; }`, "\x00\x10\x02", `{"aB":2}`},
	} {
		s := mustParse(t, c.schema, format.Dependency{Name: "swapped", Text: swapped})
		text, err := s.ToJSON([]byte(c.payload), 100)
		if got, _ := s.FromJSON(text, ""); err != nil || string(text) != c.text || string(got) != c.payload {
			t.Errorf("%q becomes %s, and then %q, %v; want %s", c.payload, text, got, err, c.text)
		}
	}
}

func TestOtherSpellingsOfIndexes(t *testing.T) {
	for payload, want := range map[string]string{
		"\x02\x00":     `{"order_id":"","count":"0"}`, // [0] in its long form
		"\x04\x02\x00": `{}`,                          // Inner, from a writer that does not count map entries
	} {
		if got, err := mustParse(t, orders).ToJSON([]byte(payload), 100); err != nil || string(got) != want {
			t.Errorf("%x: got %s, %v; want %s", payload, got, err, want)
		}
	}
}

func TestAnyOfUnknownType(t *testing.T) {
	unknown := wrap(wrap(nil, 1, []byte("x/Unknown")), 2, []byte("abc"))
	outer := wrap(wrap(nil, 1, []byte("x/google.protobuf.Any")), 2, unknown)
	const want = `{"any":{"@type":"x/google.protobuf.Any","value":{"@type":"x/Unknown","value":"YWJj"}}}`
	if got, err := mustParse(t, orders).ToJSON(wrap([]byte{4, 2, 2}, 2, outer), 100); err != nil || string(got) != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}

func TestBadJSON(t *testing.T) {
	s := mustParse(t, orders)
	for _, c := range []struct{ name, in, want string }{
		{"", `{"cuont": 1}`, `unknown field "cuont"`},
		{"", `{"count": "many"}`, "invalid value"},
		{"", strings.Repeat(`{"next":`, 100_000), "depth"},
		{"Missing", `{}`, "it has shop.Order, shop.Extras, shop.Extras.Inner"},
		{"google.protobuf.Any", `{}`, "has no message"},
	} {
		if _, err := s.FromJSON([]byte(c.in), c.name); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%.30s: got %v, want %q", c.in, err, c.want)
		}
	}
}

func wrap(b []byte, number protowire.Number, content []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(b, number, protowire.BytesType), content)
}

func TestBadPayloads(t *testing.T) {
	s := mustParse(t, orders)
	var deep, deepAny []byte
	for range 300 {
		deep = wrap(nil, 3, deep)
		deepAny = wrap(wrap(nil, 1, []byte("x/google.protobuf.Any")), 2, deepAny)
	}
	for payload, want := range map[string]string{
		"":                    "message indexes",
		"\x01":                "message indexes",
		"\x04\x00":            "message indexes",
		"\xfe\xff\xff\x0f":    "message indexes",
		"\x02\x08":            "no message with the indexes [4]",
		"\x00\x0a\x05a":       "cannot decode the record as shop.Order",
		"\x00\x0a\x01\xff":    "UTF-8",
		"\x00" + string(deep): "nested",
		"\x04\x02\x02" + string(wrap(nil, 2, deepAny)): "nested",
		// Two parts of one Any, of which the second gives the type.
		"\x04\x02\x02" + string(wrap(wrap(nil, 2, wrap(nil, 2, deep)), 2, wrap(nil, 1, []byte("x/shop.Order")))): "nested",
	} {
		if _, err := s.ToJSON([]byte(payload), 1<<20); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.20x: got %v, want %q", payload, err, want)
		}
	}
}

func TestSmallPayloadWithHugeJSON(t *testing.T) {
	long := strings.Repeat("x", 900)
	for name, c := range map[string]struct{ schema, item string }{
		"defaults":   {"message M { repeated M m = 1; " + repeat(100, "bool "+long+"# = #;") + "}", "\x0a\x00"},
		"names":      {"message M { repeated M m = 1; optional bool " + long + " = 2; }", "\x0a\x02\x10\x01"},
		"enum names": {"message M { repeated E e = 1; } enum E { " + long + " = 0; }", "\x0a\x02\x00\x00"},
		"messages":   {"message M { repeated N n = 1; } message N {}", strings.Repeat("\x0a\x00", 100)},
	} {
		s, payload := mustParse(t, proto3+c.schema), append([]byte{0}, bytes.Repeat([]byte(c.item), 5000)...)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := s.ToJSON(payload, 1<<20)
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; err == nil || allocated > 1<<20 {
			t.Errorf("%s: %d bytes were allocated, and the error is %v", name, allocated, err)
		}
	}
}

func FuzzToJSON(f *testing.F) {
	s := mustParse(f, orders)
	f.Add([]byte("\x00\x0a\x01a\x1a\x02\x10\x01"))
	f.Add([]byte("\x04\x02\x02\x12\x12\x0a\x0cx/shop.Order\x12\x02\x10\x01"))
	f.Fuzz(func(t *testing.T, payload []byte) {
		if _, err := s.ToJSON(payload, 1<<16); err != nil && strings.Contains(err.Error(), "malformed Protobuf definition") {
			t.Error(err)
		}
	})
}
