package payload

import (
	"encoding/binary"
	"strings"
	"testing"

	library "github.com/twmb/avro"

	"kserver/schema/avro"
)

// registry is an in-memory schema registry.
type registry map[int32]*Schema

func (r registry) ByID(id int32) (*Schema, error) { return r[id], nil }

func (r registry) ByFingerprint(fingerprint [8]byte) (*Schema, error) {
	for _, schema := range r {
		if schema.Avro != nil && schema.Avro.Fingerprint() == fingerprint {
			return schema, nil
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
	return registry{
		1: {ID: 1, Subject: "orders-value", Version: 2, Kind: KindAvro, Avro: order},
		2: {ID: 2, Subject: "users-value", Version: 1, Kind: KindJSON},
		3: {ID: 3, Subject: "cars-value", Version: 1, Kind: KindProtobuf},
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
	fingerprint := schemas[1].Avro.Fingerprint()
	for _, c := range []struct{ name, in, format, text, problem string }{
		{"empty", "", "empty", "", ""},
		{"text", "a\tb <i>é</i>\n", "text", "a\tb <i>é</i>\n", ""},
		{"json", `{"b":12345678901234567890, "a":1.10,"a":[1,{}]}`, "JSON", "{\n  \"b\": 12345678901234567890,\n  \"a\": 1.10,\n  \"a\": [\n    1,\n    {}\n  ]\n}", ""},
		{"no json", `{"b":`, "text", `{"b":`, ""},
		{"number as text", "42", "text", "42", ""},
		{"bytes", "\x01ab", "bytes", "00000000  01 61 62                                          |.ab|\n", ""},
		{"control characters", "a\x1b[31m", "bytes", "00000000  61 1b 5b 33 31 6d                                 |a.[31m|\n", ""},
		{"control characters above ASCII", "a\u0085", "bytes", "", ""},
		{"avro", named(1, order), "Avro", orderText, ""},
		{"avro by fingerprint", "\xc3\x01" + string(fingerprint[:]) + order, "Avro", orderText, ""},
		{"avro cut", named(1, order[:9]), "bytes", "", "cannot be decoded with it"},
		{"avro and more", named(1, order+"x"), "bytes", "", "1 bytes are left over"},
		{"unknown schema", named(9, "x"), "bytes", "", "schema 9"},
		{"json schema", named(2, `{"a":1}`), "JSON", "{\n  \"a\": 1\n}", ""},
		{"protobuf", named(3, "\x00\x0a\x02hi\x10\x96\x01\x1a\x02\x08\x05"), "Protobuf", "1: \"hi\"\n2: 150\n3 {\n  1: 5\n}\n", ""},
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
