package avro

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	library "github.com/twmb/avro"
)

// TestApache decodes data written by Apache Avro for Python; see testdata/make.py.
func TestApache(t *testing.T) {
	schemaText, err := os.ReadFile("testdata/all.avsc")
	if err != nil {
		t.Fatal(err)
	}
	want, err := os.ReadFile("testdata/all.json")
	if err != nil {
		t.Fatal(err)
	}
	schema, err := ParseLenient(string(schemaText))
	if err != nil {
		t.Fatal(err)
	}
	value, err := os.ReadFile("testdata/all.bin")
	if err != nil {
		t.Fatal(err)
	}
	text, rest, err := schema.JSON(value, 1<<20)
	if err != nil || len(rest) > 0 || string(text)+"\n" != string(want) {
		t.Errorf("%v, %d bytes are left over\n%s\nwant\n%s", err, len(rest), text, want)
	}
	files, err := filepath.Glob("testdata/*.avro")
	if err != nil || len(files) < 3 {
		t.Fatal(files, err)
	}
	for _, name := range files {
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		found := 0
		err = File(b, 1<<20, func(text []byte) bool {
			if found++; string(text)+"\n" != string(want) {
				t.Errorf("%s: %s", name, text)
			}
			return true
		})
		if err != nil || found != 3 {
			t.Errorf("%s: %d objects, %v", name, found, err)
		}
		if err := File(b[:len(b)-1], 1<<20, func([]byte) bool { return true }); err == nil {
			t.Errorf("%s: a file that is cut is whole", name)
		}
	}
}

// TestFingerprint compares with Apache Avro for Python. Its canonical form of logical types is not that of the specification, so
// there are none here.
func TestFingerprint(t *testing.T) {
	for schema, want := range map[string]string{
		`"int"`: "8f5c393f1ad57572",
		`{"type":"record","name":"A","doc":"x","fields":[{"name":"a","type":["null","A"],"default":null}]}`: "77f55d5bb62c0242",
		`{"type":"fixed","name":"F","namespace":"a","size":3}`:                                              "812a3e5aa5f542f3",
	} {
		s, err := ParseLenient(schema)
		if err != nil {
			t.Fatal(err)
		}
		if got := s.Fingerprint(); fmt.Sprintf("%x", got) != want {
			t.Errorf("%s: %x, want %s", schema, got, want)
		}
	}
}

func TestLogicalTypes(t *testing.T) {
	for schema, cases := range map[string]map[string]string{
		`{"type":"int","logicalType":"date"}`:                        {"\x00": `"1970-01-01"`, "\x01": `"1969-12-31"`, "\xfe\xff\xff\xff\x0f": "2147483647"},
		`{"type":"int","logicalType":"time-millis"}`:                 {"\x02": `"00:00:00.001"`},
		`{"type":"long","logicalType":"time-micros"}`:                {"\x02": `"00:00:00.000001"`},
		`{"type":"long","logicalType":"timestamp-millis"}`:           {"\x02": `"1970-01-01T00:00:00.001Z"`},
		`{"type":"long","logicalType":"timestamp-nanos"}`:            {"\x02": `"1970-01-01T00:00:00.000000001Z"`},
		`{"type":"long","logicalType":"local-timestamp-micros"}`:     {"\x02": `"1970-01-01T00:00:00.000001"`},
		`{"type":"string","logicalType":"timestamp-millis"}`:         {"\x02a": `"a"`},
		`{"type":"bytes","logicalType":"decimal","scale":2}`:         {"\x02\xff": "-0.01", "\x04\x04\xd2": "12.34", "\x00": "0.00"},
		`{"type":"bytes","logicalType":"decimal"}`:                   {"\x02\x7f": "127", "\x02\x80": "-128"},
		`{"type":"fixed","name":"f","size":2}`:                       {"\x01\xff": `"0x01ff"`, "ab": `"ab"`},
		`{"type":"fixed","name":"f","size":16,"logicalType":"uuid"}`: {"0123456789abcdef": `"30313233-3435-3637-3839-616263646566"`},
		`"double"`: {"\x00\x00\x00\x00\x00\x00\xf0\x7f": `"Infinity"`, "\x00\x00\x00\x00\x00\x00\xf0\xff": `"-Infinity"`, "\x01\x00\x00\x00\x00\x00\xf0\x7f": `"NaN"`},
		`"string"`: {"\x06<\n\"": `"<\n\""`},
		`["null",{"type":"array","items":"int"}]`: {"\x00": "null", "\x02\x04\x02\x04\x01\x02\x06\x00": "[1,2,3]"},
	} {
		s, err := ParseLenient(schema)
		if err != nil {
			t.Errorf("%s: %v", schema, err)
			continue
		}
		for in, want := range cases {
			if got, rest, err := s.JSON([]byte(in), 1000); err != nil || len(rest) > 0 || string(got) != want {
				t.Errorf("%s %x: %s, want %s (%v, %x left over)", schema, in, got, want, err, rest)
			}
		}
	}
}

func TestWrongSchemas(t *testing.T) {
	for schema, want := range map[string]string{
		"":                            "not JSON",
		"7":                           "not a type",
		"{}":                          `lacks the attribute "type"`,
		`"nope"`:                      "not defined",
		`{"type":"array"}`:            "no items",
		`{"type":"record"}`:           "no name",
		`{"type":"fixed","name":"f"}`: "no size",
		strings.Repeat(`{"type":`, 300) + `"int"` + strings.Repeat("}", 300): "nested more than",
	} {
		if _, err := ParseLenient(schema); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.60s: %v", schema, err)
		}
	}
}

// TestBounds checks that a small input cannot cause unbounded work or memory use.
func TestBounds(t *testing.T) {
	for _, c := range []struct{ schema, in, want string }{
		{`{"type":"array","items":"null"}`, "\xfe\xff\xff\xff\xff\xff\xff\xff\xff\x01", "text is too long"},
		{`{"type":"array","items":"null"}`, "\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01\x00", "text is too long"},
		{`{"type":"array","items":{"type":"record","name":"r","fields":[]}}`, "\xfe\xff\xff\xff\x0f", "text is too long"},
		{`{"type":"record","name":"r","fields":[{"name":"a","type":"r"},{"name":"b","type":"r"}]}`, "", "deep"},
		{`"bytes"`, "\xfe\xff\xff\xff\xff\xff\xff\xff\xff\x01", "too early"},
		{`"bytes"`, "\x01", "too early"},
		{`["null"]`, "\x02", "index 1 is out of range for a union or enum with 1"},
	} {
		s, err := ParseLenient(c.schema)
		if err != nil {
			t.Fatal(err)
		}
		if text, _, err := s.JSON([]byte(c.in), 1<<16); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, %d bytes of text", c.schema, err, len(text))
		}
	}
}

// FuzzSchema compares fingerprints and values with those of a third-party Avro library.
func FuzzSchema(f *testing.F) {
	all, err := os.ReadFile("testdata/all.avsc")
	if err != nil {
		f.Fatal(err)
	}
	value, err := os.ReadFile("testdata/all.bin")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(string(all), value)
	f.Add(`{"type":"record","name":"a.b","fields":[{"name":"x","type":["null","b"]},{"name":"y","type":{"type":"map","values":"long"}}]}`, []byte("\x02\x00\x00\x00"))
	f.Add(`{"type":"enum","name":"e","namespace":"n","symbols":["A","B"]}`, []byte{2})
	f.Fuzz(func(t *testing.T, schema string, in []byte) {
		ours, err := ParseLenient(schema)
		if err != nil {
			return
		}
		text, rest, err := ours.JSON(in, 1<<16)
		if err == nil && !json.Valid(text) {
			t.Errorf("no JSON: %s", text)
		}
		theirs, invalid := library.Parse(schema)
		if invalid != nil {
			return // the library is stricter
		}
		if got, want := fmt.Sprintf("%x", ours.Fingerprint()), theirs.Fingerprint(library.NewRabin()); got != fmt.Sprintf("%x", reversed(want)) {
			t.Errorf("fingerprint %s, want the reverse of %x", got, want)
		}
		var v any
		if left, refused := theirs.Decode(in, &v); refused == nil && err == nil && len(left) != len(rest) {
			t.Errorf("%d bytes are left over, want %d", len(rest), len(left))
		}
	})
}

func reversed(b []byte) []byte {
	slices.Reverse(b)
	return b
}
