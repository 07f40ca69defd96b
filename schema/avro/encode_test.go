package avro

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"strings"
	"testing"

	"kserver/schema/format"
)

func readFile(t testing.TB, name string) []byte {
	t.Helper()
	b, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// TestEncodeLikeApache compares with data that Apache Avro for Python has written.
func TestEncodeLikeApache(t *testing.T) {
	got, err := mustParse(t, string(readFile(t, "all.avsc"))).FromJSON(readFile(t, "all.json"), "shop.orders.All")
	if want := readFile(t, "all.bin"); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%v\ngot  %x\nwant %x", err, got, want)
	}
}

func TestFromJSON(t *testing.T) {
	const decimal = `{"type":"fixed","name":"F","size":2,"logicalType":"decimal","precision":4,"scale":2}`
	// A result that begins with ! is part of an error.
	for schema, cases := range map[string]map[string]string{
		`"null"`:  {`null`: "", `0`: "!0 is not a valid null", `nul`: "!not JSON"},
		`"int"`:   {`-1`: "\x01", `2147483648`: "!not a valid int", `1.5`: "!not a valid int", `"1"`: "!not a valid int"},
		`"float"`: {`"-Infinity"`: "\x00\x00\x80\xff", `1e39`: "!not a valid float"},
		`"bytes"`: {`"é"`: "é", `"0x00ff"`: "\x00\xff", `"0xyz"`: "0xyz", `""`: ""},
		decimal: {
			`-0.01`: "\xff\xff", `"1.28"`: "\x00\x80", `1e1`: "\x03\xe8", `1e2`: "!precision 4",
			`0.001`: "!decimal", `400`: "!decimal", `1e999999999`: "!decimal",
		},
		`{"type":"fixed","name":"F","size":1}`: {`"\u00ff"`: "\xff", `"ab"`: `!not a valid fixed "F"`},
		`{"type":"long","logicalType":"timestamp-millis"}`: {
			`1`: "\x02", `"1970-01-01T01:00:00.001+01:00"`: "\x02", `"1969-12-31T23:59:59.999Z"`: "\x01",
			`"1970-01-01T00:00:00.0001Z"`: "!timestamp",
		},
		`{"type":"string","logicalType":"uuid"}`: {
			`"order-1"`: "!not a valid uuid", `"1-1-1-1-1"`: "!uuid", `"00112233445566778899aabbccddeeff"`: "!uuid",
			`"00112233-4455-6677-8899-AABBCCDDEEFF"`: "\x4800112233-4455-6677-8899-AABBCCDDEEFF",
		},
		`{"type":"int","logicalType":"time-millis"}`: {
			`90000000`: "!time of day", `86400000`: "!time of day", `-1`: "!time of day",
		},
		`{"type":"int","logicalType":"date"}`: {
			`2932897`: "!years", `"0000-12-31"`: "!years", `1.0`: "\x02",
		},
		`["null","boolean",{"type":"long","logicalType":"timestamp-millis"}]`: {`1700000000000000`: "!years 1 to 9999"},
		`{"type":"bytes","logicalType":"decimal","precision":6,"scale":2}`: {
			`123456789.25`: "!precision 6", `-10000`: "!precision 6", `"0x0f4240"`: "!precision 6", `"0x"`: "!not a number",
			`9999.990`: "\x0f\x42\x3f",
		},
		`["float",{"type":"bytes","logicalType":"decimal","precision":6,"scale":2}]`: {`123456789.25`: "!precision 6"},
		`{"type":"bytes","logicalType":"big-decimal"}`: {
			`1.50`: "\x04\x00\x96\x04", `"-1e-3"`: "\x02\xff\x06", `"0x020100"`: "\x02\x01\x00",
			`"0x01"`: "!not a number", `"x"`: "!big-decimal",
		},
		record(`{"name":"id","type":{"type":"string","logicalType":"uuid"},"default":""}`): {`{}`: `!at "id": the default "" is not`},
		`["null","int"]`: {
			`1200.0`: "\x02\xe0\x12", `1.2e3`: "\x02\xe0\x12", `1200.5`: "!valid int", `3e9`: "!valid int", `1e99`: "!valid int",
		},
		`"long"`:          {`9007199254740993.0`: "\x82\x80\x80\x80\x80\x80\x80\x20"},
		`["int","float"]`: {`2`: "\x00\x04", `2.0`: "\x02\x00\x00\x00\x40"},
		`{"type":"long","logicalType":"timestamp-nanos"}`: {`"9999-01-01T00:00:00Z"`: "!timestamp"},
		`["null","int","long"]`: {
			`null`: "\x00", `1`: "\x02\x02", `{"long":1}`: "\x04\x02", `4294967296`: "\x04\x80\x80\x80\x80\x20",
			`{"int":""}`: "!not a valid int",
			`true`:       "!no branch",
		},
		`["float","bytes","long","string"]`:                                                     {`1`: "\x04\x02", `"a"`: "\x06\x02a"},
		`["string",{"type":"map","values":"string"}]`:                                           {`{"string":""}`: "\x00\x00", `{"map":"a"}`: "\x02\x02\x06map\x02a\x00"},
		record(`{"name":"f","type":[{"type":"map","values":"int"},"int"],"default":{"int":1}}`): {`{}`: "\x00\x02\x06int\x02\x00"},
		`["null",{"type":"record","name":"a.R","fields":[{"name":"f","type":{"type":"array","items":["null","int"]}}]}]`: {
			`{"f":[]}`: "\x02\x00", `{"a.R":{"f":[{"int":1}]}}`: "\x02\x02\x02\x02\x00", `{"R":{"f":[]}}`: "\x02\x00",
			`{"f":[1,"x"]}`: `!at "f.1": "x" is not a valid int`, `{}`: `!"f" of the record "a.R" is missing`, `{"g":1}`: `!no field "g"`,
		},
		record(`{"name":"d","type":`+decimal+`,"default":"&2"}`, `{"name":"b","type":"bytes","default":"\u00ff"}`,
			`{"name":"u","type":["float","int"],"default":0}`): {
			`{}`: "&2\x02\xff\x00\x00\x00\x00\x00", `{"b":"ÿ","u":0}`: "&2\x04ÿ\x02\x00",
		},
	} {
		s := mustParse(t, schema)
		for in, want := range cases {
			got, err := s.FromJSON([]byte(in), "")
			if message, fails := strings.CutPrefix(want, "!"); fails {
				if err == nil || !strings.Contains(err.Error(), message) {
					t.Errorf("%s, %s: %v, want %s", schema, in, err, message)
				}
			} else if err != nil || got == nil || string(got) != want {
				t.Errorf("%s, %s: %q, %v, want %q", schema, in, got, err, want)
			}
		}
	}
}

func TestRoundTrip(t *testing.T) {
	for schema, payloads := range map[string][]string{
		`"bytes"`: {"", "text", "0x00", "\xff\x00"},
		`{"type":"bytes","logicalType":"decimal","scale":1}`:             {"\x80", "\x00\x80", strings.Repeat("1", maxDecimal+1)},
		`{"type":"int","logicalType":"date"}`:                            {"\x01", "\xc0\x82\xe6\x02"},
		`{"type":"int","logicalType":"time-millis"}`:                     {"\x00", "\x02"},
		`{"type":"long","logicalType":"local-timestamp-nanos"}`:          {"\x01", "\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"},
		`{"type":"fixed","name":"F","size":16,"logicalType":"uuid"}`:     {"0123456789abcdef"},
		`{"type":"fixed","name":"F","size":12,"logicalType":"duration"}`: {"012\x00456\x0789\xff\xff"},
		`["string",{"type":"map","values":"string"}]`:                    {"\x00\x00", "\x02\x02\x0cstring\x00\x00"},
		`["float","double",{"type":"enum","name":"E","symbols":["A"]}]`:  {"\x0212345678", "\x04\x00"},
	} {
		s := mustParse(t, schema)
		for _, payload := range payloads {
			text, err := s.ToJSON([]byte(payload), 1<<20)
			if err != nil {
				t.Fatalf("%s, %q: %v", schema, payload, err)
			}
			if got, err := s.FromJSON(text, ""); err != nil || string(got) != payload {
				t.Errorf("%s: %q becomes %s, and then %q, %v", schema, payload, text, got, err)
			}
		}
	}
}

func TestExactJSONKeepsBranches(t *testing.T) {
	const events = `["null",{"type":"record","name":"Created","fields":[{"name":"id","type":"int"}]},` +
		`{"type":"record","name":"a.Deleted","fields":[{"name":"id","type":["int","long"]}]},"string"]`
	for schema, cases := range map[string]map[string]string{
		events: {
			"\x00": `null`, "\x02\x02": `{"Created":{"id":1}}`, "\x04\x00\x02": `{"a.Deleted":{"id":1}}`,
			"\x04\x02\x02": `{"a.Deleted":{"id":{"long":1}}}`, "\x06\x02a": `"a"`,
		},
		`["null",{"type":"map","values":"int"},"int"]`: {"\x02\x00": `{}`, "\x04\x02": `1`},
		`["int","long",{"type":"map","values":"long"}]`: {
			"\x02\x02": `{"long":1}`, "\x04\x02\x08long\x02\x00": `{"map":{"long":1}}`, "\x04\x02\x02a\x02\x00": `{"a":1}`,
		},
		`["null",` + record(`{"name":"R","type":["null","R"],"default":null}`) + `]`: {
			"\x02\x00": `{"R":{"R":null}}`, "\x02\x02\x00": `{"R":{"R":{"R":{"R":null}}}}`,
		},
		`["float","long","double"]`: {
			"\x00\x00\x00\xc0\x3f": `{"float":1.5}`, "\x02\x02": `1`,
			"\x04\x00\x00\x00\x00\x00\x00\xf8\x3f": `1.5`, "\x04\x00\x00\x00\x00\x00\x00\xf0\x3f": `{"double":1}`,
		},
		`["string","bytes",{"type":"enum","name":"E","symbols":["A"]},{"type":"int","logicalType":"date"}]`: {
			"\x00\x02A": `"A"`, "\x02\x02\xff": `{"bytes":"0xff"}`, "\x04\x00": `{"E":"A"}`, "\x06\x00": `{"int":"1970-01-01"}`,
		},
	} {
		s := mustParse(t, schema)
		for payload, want := range cases {
			text, err := s.ExactJSON([]byte(payload), 1<<20)
			if got, _ := s.FromJSON(text, ""); err != nil || string(text) != want || string(got) != payload {
				t.Errorf("%q becomes %s, and then %q, %v; want %s", payload, text, got, err, want)
			}
		}
	}
}

func TestToJSONRefuses(t *testing.T) {
	for _, c := range []struct{ schema, payload, want string }{
		{`"int"`, "\x00\x00", "left over"},
		{`"int"`, "\x80\x80\x80\x80\x20", "out of range"},
		{`"bytes"`, "eleven long", "too long"},
	} {
		if _, err := mustParse(t, c.schema).ToJSON([]byte(c.payload), 10); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s, %q: %v", c.schema, c.payload, err)
		}
	}
}

func TestEncodingIsBounded(t *testing.T) {
	for schema, in := range map[string]string{
		// Both branches fit at every level, until the innermost value.
		record(`{"name":"f","type":["R",{"type":"record","name":"S","fields":[{"name":"f","type":["R","S"]}]}]}`): strings.Repeat(`{"f":`, 80) +
			"1" + strings.Repeat("}", 80),
		// The defaults double the value at every level.
		`[{"type":"record","name":"R0","fields":[]},` + repeat(`{"type":"record","name":"R%[2]d","fields":[`+
			`{"name":"a","type":"R%[1]d","default":{}},{"name":"b","type":"R%[1]d","default":{}}]}`, 80) + `]`: `{"R80":{}}`,
	} {
		if _, err := mustParse(t, schema).FromJSON([]byte(in), ""); !errors.Is(err, errEncodeLimit) {
			t.Errorf("%.100s: %v", schema, err)
		}
	}
}

// FuzzRegistry checks what a registry relies on: stable texts, a schema that reads its own data, and values
// that can be written back.
func FuzzRegistry(f *testing.F) {
	all := string(readFile(f, "all.avsc"))
	f.Add(all, all, readFile(f, "all.bin"))
	f.Add(all, `"int"`, readFile(f, "all.json"))
	f.Add(`/**/["F",{"type":"map","values":{"type":"fixed","name":"F","size":1,"aliases":["a.G"],"x":[1e9]}}]`, `"bytes"`, []byte("\x00a"))
	f.Add(record(`{"name":"f","type":["null","R"],"default":null,"aliases":["g"]}`), record(), []byte(`{"f":{"R":{}}}`))
	f.Fuzz(func(t *testing.T, text, other string, data []byte) {
		s, err := Parse(text, nil)
		if err != nil {
			return
		}
		_ = s.(*Schema).Validate()
		again := mustParse(t, s.Text())
		if again.Text() != s.Text() || again.Normalized() != s.Normalized() || mustParse(t, s.Normalized()).Normalized() != s.Normalized() {
			t.Errorf("%s becomes %s", s.Text(), again.Text())
		}
		if reasons, _ := again.Check(s, format.Strict); len(reasons) > 0 && !strings.Contains(s.Text(), "aliases") {
			t.Errorf("the schema cannot read its own data: %q", reasons)
		}
		if writer, err := Parse(other, dependencies(text)); err == nil {
			_, _ = s.Check(writer, format.Strict)
		}
		if payload, err := s.FromJSON(data, ""); err == nil {
			if _, err := s.ToJSON(payload, 1<<30); err != nil {
				t.Errorf("%s is encoded as %x: %v", data, payload, err)
			}
		}
		for _, decode := range []func([]byte, int) ([]byte, error){s.ToJSON, s.(*Schema).ExactJSON} {
			if value, err := decode(data, 1<<16); err == nil {
				_, err := s.FromJSON(value, "")
				if m, ok := errors.AsType[*mismatch](err); ok && m.outOfRange {
					err = nil // the decoder shows what the encoder must not write
				}
				if !json.Valid(value) || err != nil && !errors.Is(err, errEncodeLimit) {
					t.Errorf("%x is decoded as %s: %v", data, value, err)
				}
			}
		}
	})
}

func TestLargeDecimalsCountAgainstTheLimit(t *testing.T) {
	s := mustParse(t, `{"type":"array","items":{"type":"bytes","logicalType":"decimal","precision":4000}}`)
	if b, err := s.FromJSON([]byte("["+repeat("1e3000", 10_000)+"]"), ""); err == nil {
		t.Errorf("70 kB have become %d bytes", len(b))
	}
}
