package payload

import (
	"encoding/binary"
	"strings"
	"testing"

	library "github.com/twmb/avro"

	"kserver/schema"
	"kserver/schema/avro"
	"kserver/schema/parsers"
)

// registry is an in-memory schema registry.
type registry map[int32]*Schema

func (r registry) ByID(id schema.ID, _ string) (*Schema, error) {
	return r[id.Number+int32(id.GUID[0])], nil // a GUID begins with the number
}

func (r registry) ByFingerprint(fingerprint [8]byte) (*Schema, error) {
	for _, s := range r {
		if parsed, ok := s.Parsed.(*avro.Schema); ok && parsed.Fingerprint() == fingerprint {
			return s, nil
		}
	}
	return nil, nil
}

const orderSchema = `{"type":"record","name":"Order","namespace":"shop","fields":[
	{"name":"zip","type":"string"},
	{"name":"id","type":"long"},
	{"name":"price","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}},
	{"name":"day","type":{"type":"int","logicalType":"date"}},
	{"name":"next","type":["null","Order"]}
]}`

func testRegistry(t testing.TB) registry {
	t.Helper()
	order, err := avro.ParseLenient(orderSchema)
	if err != nil {
		t.Fatal(err)
	}
	car, err := parsers.All.Parse(schema.Protobuf, `syntax = "proto3"; message Car { string make = 1; } message Bus { int32 seats = 1; }`, nil)
	if err != nil {
		t.Fatal(err)
	}
	return registry{
		1: {ID: 1, Subject: "orders-value", Version: 2, Type: schema.Avro, Parsed: order},
		2: {ID: 2, Subject: "users-value", Version: 1, Type: schema.JSON},
		3: {ID: 3, Subject: "cars-value", Version: 1, Type: schema.Protobuf},
		4: {ID: 4, Subject: "cars-value", Version: 2, Type: schema.Protobuf, Parsed: car},
	}
}

// named prefixes a payload with the schema registry header for a schema id.
func named(id uint32, payload string) string {
	return string(binary.BigEndian.AppendUint32([]byte{0}, id)) + payload
}

func encodeOrder(t testing.TB) string {
	t.Helper()
	inner := map[string]any{"zip": "<b>", "id": int64(9007199254740993), "price": []byte{4, 210}, "day": int32(1), "next": nil}
	b, err := library.MustParse(orderSchema).Encode(map[string]any{"zip": "\"", "id": int64(-1), "price": []byte{0xff}, "day": int32(0), "next": inner})
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

const orderText = `{
  "zip": "\"",
  "id": -1,
  "price": -0.01,
  "day": "1970-01-01",
  "next": {
    "zip": "<b>",
    "id": 9007199254740993,
    "price": 12.34,
    "day": "1970-01-02",
    "next": null
  }
}`

func TestShow(t *testing.T) {
	schemas := testRegistry(t)
	order := encodeOrder(t)
	fingerprint := schemas[1].Parsed.(*avro.Schema).Fingerprint()
	for _, c := range []struct{ name, in, format, text, problem string }{
		{"empty", "", "empty", "", ""},
		{"text", "a\tb <i>é</i>\n", "text", "a\tb <i>é</i>\n", ""},
		{"json", `{"b":12345678901234567890, "a":1.10,"a":[1,{}]}`, "JSON", "{\n  \"b\": 12345678901234567890,\n  \"a\": 1.10,\n  \"a\": [\n    1,\n    {}\n  ]\n}", ""},
		{"no json", `{"b":`, "text", `{"b":`, ""},
		{"number as text", "42", "text", "42", ""},
		{"bytes", "\x01ab", formatBytes, "00000000  01 61 62                                          |.ab|\n", ""},
		{"control characters", "a\x1b[31m", formatBytes, "00000000  61 1b 5b 33 31 6d                                 |a.[31m|\n", ""},
		{"control characters above ASCII", "a\u0085", formatBytes, "", ""},
		{"avro", named(1, order), "Avro", orderText, ""},
		{"avro by fingerprint", "\xc3\x01" + string(fingerprint[:]) + order, "Avro", orderText, ""},
		{"avro cut", named(1, order[:9]), formatBytes, "", "cannot be decoded with it"},
		{"avro and more", named(1, order+"x"), formatBytes, "", "1 bytes are left over"},
		{"unknown schema", named(9, "x"), formatBytes, "", "schema 9"},
		{"json schema", named(2, `{"a":1}`), "JSON", "{\n  \"a\": 1\n}", ""},
		{"protobuf with names", named(4, "\x00\x0a\x02hi"), "Protobuf", "{\n  \"make\": \"hi\"\n}", ""},
		{"protobuf without a usable schema", named(3, "\x00\x0a\x02hi\x10\x96\x01\x1a\x02\x08\x05"), "Protobuf", "1: \"hi\"\n2: 150\n3 {\n  1: 5\n}\n", ""},
	} {
		got := Show(Input{Bytes: []byte(c.in)}, schemas)
		if got.Format != c.format || c.text != "" && got.Text != c.text || !strings.Contains(got.Problem, c.problem) || (c.problem == "") != (got.Problem == "") {
			t.Errorf("%s: %s %q, problem %q", c.name, got.Format, got.Text, got.Problem)
		}
	}
	if got := Show(Input{}, schemas); got.Format != "null" {
		t.Errorf("null: %+v", got)
	}
}

func TestIDInHeader(t *testing.T) {
	guid := func(n byte) []byte { return schema.ID{GUID: schema.GUID{n}}.Append(nil) }
	for _, c := range []struct {
		header     []byte
		data, want string
	}{
		{guid(1), encodeOrder(t), orderText},
		{append(guid(4), 2, 2), "\x08\x32", "{\n  \"seats\": 50\n}"}, // the header selects the second message
		{guid(9), "text", "text"},
	} {
		if got := Show(Input{Bytes: []byte(c.data), SchemaHeader: c.header}, testRegistry(t)); got.Text != c.want {
			t.Errorf("%x: %+v, want %s", c.header, got, c.want)
		}
	}
}

func TestNumbers(t *testing.T) {
	for in, want := range map[string]string{
		"\x00\x00\x00\x2a":                 "42",
		"\xff\xff\xff\xff":                 "-1",
		"\x00\x00\x00\x00\x00\x00\x01\x00": "256",
		"\x00\x00\x00\x01\x00\x00\x00\x00": "4294967296", // begins like a payload with schema 1
	} {
		if got := Show(Input{Bytes: []byte(in), Key: true}, testRegistry(t)); got.Text != want || got.Problem != "" {
			t.Errorf("%x: %+v, want %s", in, got, want)
		}
	}
	if got := Show(Input{Bytes: []byte("1234"), Key: true}, nil); got.Format != "text" {
		t.Errorf("%+v", got)
	}
}

func TestAmbiguousMessageIsShownByNumber(t *testing.T) {
	parsed, err := parsers.All.Parse(schema.Protobuf, `message M { map<bool, bool> m = 1; message A {} message B {} }`, nil)
	if err != nil {
		t.Fatal(err)
	}
	got := Show(Input{Bytes: []byte{0, 0, 0, 0, 1, 4, 0, 2, 8, 77}}, registry{1: {Type: schema.Protobuf, Parsed: parsed}})
	if !strings.Contains(got.Problem, "M.A or M.B") || !strings.Contains(got.Text, "77") {
		t.Errorf("%+v", got)
	}
}
