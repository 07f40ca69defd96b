package recordtext

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"
)

// show formats the relevant fields of a record, distinguishing null from empty.
func show(r *kgo.Record) string {
	text := func(b []byte) string {
		if b == nil {
			return "null"
		}
		return fmt.Sprintf("%q", b)
	}
	out := text(r.Key) + ":" + text(r.Value)
	for _, h := range r.Headers {
		out += " " + h.Key + "=" + text(h.Value)
	}
	if !r.Timestamp.IsZero() {
		out += fmt.Sprint(" @", r.Timestamp.UnixMilli())
	}
	return out
}

func TestJSONValues(t *testing.T) {
	refuseX := func(r *kgo.Record) error {
		if strings.Contains(string(r.Value), "x") {
			return errors.New("no x")
		}
		return nil
	}
	for _, c := range []struct {
		text string
		in   Input
		want string
	}{
		{"{\r\n 'a': '}\\''\r\n}\r\n\n 1\n[\n2]", Input{}, `{\r\n 'a': '}\\''\r\n}| 1|[\n2]`},
		{"[{'a':[1,2]}, ',]'\n]\n[ ]\n[3]\n4", Input{SplitArrays: true, Null: new("")}, `{'a':[1,2]}|',]'|3|4`},
		{"1\n\n2\n", Input{Null: new("")}, `1|null|2`},
		{"[NULL]\r\n[1]", Input{SplitArrays: true, Null: new("[NULL]")}, `null|1`},
		{"1,5\n'open\n2", Input{SplitArrays: true}, `1,5|'open|2`},
		{"[" + strings.Repeat("12345,", 3) + "1234567890a]", Input{SplitArrays: true, MaxBytes: 10},
			`12345|12345|12345|input: record 4 is longer than 10 bytes`},
		{"\n{\n}\n{\n'x':1}", Input{}, `{\n}|input: line 4: no x`},
		{"[\n 1,\n 'x'\n]", Input{SplitArrays: true}, `1|input: line 3, element 2: no x`},
		{"[1,]", Input{SplitArrays: true}, `1|input: record 2: line 1, element 2: the array lacks a value`},
		{"[1,2", Input{SplitArrays: true}, `1|input: record 2: the input ends inside an array`},
	} {
		c.in.JSONValues, c.in.Finish = true, refuseX
		got := strings.Join(read(strings.ReplaceAll(c.text, "'", `"`), c.in), "|")
		if got = strings.NewReplacer(`null:`, "", `\"`, "'", `"`, "").Replace(got); got != c.want {
			t.Errorf("%q:\n got %s\nwant %s", c.text, got, c.want)
		}
	}
}

// read returns a reader's records, followed by its error.
func read(text string, in Input) []string {
	in.Name = "input"
	if in.MaxBytes == 0 {
		in.MaxBytes = 1000
	}
	r := NewReader(strings.NewReader(text), in)
	var out []string
	for {
		rec, err := r.Next()
		if errors.Is(err, io.EOF) {
			return out
		}
		if err != nil {
			return append(out, err.Error())
		}
		out = append(out, show(rec))
	}
}

// utf16Text encodes text as UTF-16, prefixed with a byte order mark that selects the byte order.
func utf16Text(mark, text string) string {
	out := []byte(mark)
	for _, unit := range utf16.Encode([]rune(text)) {
		if mark == "\xff\xfe" {
			out = binary.LittleEndian.AppendUint16(out, unit)
		} else {
			out = binary.BigEndian.AppendUint16(out, unit)
		}
	}
	return string(out)
}

func TestReadText(t *testing.T) {
	null := "NULL"
	for _, c := range []struct {
		name, text string
		in         Input
		want       []string
	}{
		{"lines", "a\n\nb", Input{}, []string{`null:"a"`, `null:""`, `null:"b"`}},
		{"nothing", "", Input{}, nil},
		{"keys", "k:v:w\n:\n", Input{KeySeparator: []byte(":")}, []string{`"k":"v:w"`, `"":""`}},
		{"no key", "a:b\nab\nc:d", Input{KeySeparator: []byte(":")}, []string{`"a":"b"`, `input: record 2: no key: "ab" does not contain the key separator ":"`}},
		{"null", "NULL=NULL\nNULLs=x", Input{KeySeparator: []byte("="), Null: &null}, []string{`null:null`, `"NULLs":"x"`}},
		{"blank lines and keys", "\na:b\n  \nc:d\n\n\n", Input{KeySeparator: []byte(":")}, []string{`"a":"b"`, `"c":"d"`}},
		{"blank key and value", "\t\n", Input{KeySeparator: []byte("\t")}, []string{`"":""`}},
		{"Windows", "\ufeffa\r\n\r\nb\rc\r\n", Input{}, []string{`null:"a"`, `null:""`, `null:"b\rc"`}},
		{"Windows, as it stands", "a\r\nb\r\n", Input{Delimiter: []byte("\n")}, []string{`null:"a\r"`, `null:"b\r"`}},
		{"UTF-16, little end first", utf16Text("\xff\xfe", "ä=1\r\n💶=2\r\n"), Input{KeySeparator: []byte("=")}, []string{`"ä":"1"`, `"💶":"2"`}},
		{"UTF-16, big end first", utf16Text("\xfe\xff", "ä\n"), Input{}, []string{`null:"ä"`}},
		{"other bytes", "\xff\n\xef\xbb\n", Input{}, []string{`null:"\xff"`, `null:"\xef\xbb"`}},
		{"old Mac", "a\rb\r", Input{}, []string{`input: record 1: the lines end with a carriage return alone: give the delimiter \r, or \n if this is one record`}},
		{"old Mac, delimited", "a\rb\r", Input{Delimiter: []byte("\r")}, []string{`null:"a"`, `null:"b"`}},
		{"delimiter", "a--b-c--", Input{Delimiter: []byte("--")}, []string{`null:"a"`, `null:"b-c"`}},
		{"longest", "123\n123", Input{MaxBytes: 3}, []string{`null:"123"`, `null:"123"`}},
		{"too long", "123\n" + strings.Repeat("x", 9), Input{MaxBytes: 3}, []string{`null:"123"`, "input: record 2 is longer than 3 bytes"}},
		{"whole", "a\nb\n", Input{Whole: true}, []string{`null:"a\nb\n"`}},
		{"whole with a mark", "\ufeffa\r\n", Input{Whole: true}, []string{`null:"\ufeffa\r\n"`}},
		{"whole of nothing", "", Input{Whole: true}, []string{`null:""`}},
		{"whole too long", "abcd", Input{Whole: true, MaxBytes: 3}, []string{"input is longer than 3 bytes"}},
	} {
		if d := cmp.Diff(c.want, read(c.text, c.in)); d != "" {
			t.Errorf("%s: %s", c.name, d)
		}
	}
}

func TestReadJSON(t *testing.T) {
	for text, want := range map[string]string{
		`{}`:                                         `null:null`,
		`{"key":"k","value":"v"}`:                    `"k":"v"`,
		`{"key":"","value":null}`:                    `"":null`,
		`{"value": {"a": [1, null]}}`:                `null:"{\"a\":[1,null]}"`,
		`{"key":7,"value":true}`:                     `"7":"true"`,
		`{"value_base64":"/wA="}`:                    `null:"\xff\x00"`,
		`{"headers":{"z":"1","a":null,"n":{"x":1}}}`: `null:null z="1" a=null n="{\"x\":1}"`,
		`{"headers":[{"key":"a","value":"1"},{"key":"a","value_base64":"/w=="}]}`: `null:null a="1" a="\xff"`,
		`{"offset":0,"timestamp":1700000000}`:                                     `null:null @1700000000`,
		`{"timestamp":1700000000123}`:                                             `null:null @1700000000123`,
		`{"timestamp":"2023-11-14T22:13:20.123Z"}`:                                `null:null @1700000000123`,
		`{"topic":"t","partition":1,"offset":2}`:                                  `null:null`,
		"{\n  \"key\": \"k\"\n}\r\n{}{\"key\":1}":                                 `"k":null; null:null; "1":null`,
		` [ {"key":1} ,` + "\n" + `{"key":[2]} ]`:                                 `"1":null; "[2]":null`,
		`[][{}]{"key":1}`:                                                         `null:null; "1":null`,
		"\ufeff{\"key\":1}":                                                       `"1":null`,
		utf16Text("\xff\xfe", `[{"key":"ä"}]`):                                    `"ä":null`,
		`[`:                                                                       `input: record 1: the input ends inside an array`,
		`[{},`:                                                                    `null:null; input: record 2: the input ends inside an array`,
		`{} {"key":`:                                                              `null:null; input: record 2: the input ends inside a record`,
		`{}]`:                                                                     `null:null; input: record 2: not JSON: invalid character ']' looking for beginning of value`,
		`[{},]`:                                                                   `null:null; input: record 2: not JSON: invalid character ']' looking for beginning of value`,
		`key,value`:                                                               `input: record 1: not JSON: invalid character 'k' looking for beginning of value`,
		`[["k","v"]]`:                                                             `input: record 1: ["k","v"] is no record, which is an object such as {"key":"k","value":"v"}`,
		"{\"key\":\"Zo\xeb\"}":                                                    `input: record 1: the text is not UTF-8; iconv can convert it`,
		`{"keys":"k"}`:                                                            `input: record 1: json: unknown field "keys"; a record has key, value, headers and timestamp`,
		`{"timestamp":1700000000}`:                                                `input: record 1: timestamp 1700000000 looks like seconds since 1970; give milliseconds (1700000000000) or a date (2023-11-14T22:13:20Z)`,
		`{"timestamp":1700000000123456789}`:                                       `input: record 1: timestamp 1700000000123456789 looks like nanoseconds since 1970; give milliseconds (1700000000123) or a date (2023-11-14T22:13:20Z)`,
		`{"timestamp":-5}`:                                                        `input: record 1: timestamp -5 is not between the years 1970 and 2262`,
		`{"timestamp":"2300-01-01T00:00:00Z"}`:                                    `input: record 1: timestamp "2300-01-01T00:00:00Z" is not between the years 1970 and 2262`,
		`{"timestamp":"today"}`:                                                   `input: record 1: timestamp "today" is neither milliseconds since 1970 nor a date such as "2006-01-02T15:04:05Z"`,
	} {
		if got := strings.Join(read(text, Input{JSON: true}), "; "); got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

// TestJSONBound checks that the record size limit is exact and ignores surrounding white space.
func TestJSONBound(t *testing.T) {
	record := `{"value":"` + strings.Repeat("x", 50000) + `"}`
	text := "[" + record + ",\n\n" + record + "]" + record
	if got := read(text, Input{JSON: true, MaxBytes: len(record)}); len(got) != 3 || got[2] != got[0] {
		t.Errorf("%.80q", got)
	}
	want := fmt.Sprintf("input: record 1 is longer than %d bytes", len(record)-1)
	if got := read(text, Input{JSON: true, MaxBytes: len(record) - 1}); len(got) != 1 || got[0] != want {
		t.Errorf("%.80q", got)
	}
	endless := io.MultiReader(strings.NewReader(`{"value":"`), repeat('x'))
	if _, err := NewReader(endless, Input{Name: "input", JSON: true, MaxBytes: 100}).Next(); err == nil || err.Error() != "input: record 1 is longer than 100 bytes" {
		t.Error(err)
	}
}

// repeat is an endless stream of one byte.
type repeat byte

func (r repeat) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = byte(r)
	}
	return len(p), nil
}

// TestReadAtOnce checks that a record is returned as soon as its last byte arrives, for interactive input.
func TestReadAtOnce(t *testing.T) {
	for text, in := range map[string]Input{"a\n": {}, "{}": {JSON: true}, "\ufeff\n": {}} {
		typed, typing := io.Pipe()
		go typing.Write([]byte(text))
		in.MaxBytes = 100
		if _, err := NewReader(typed, in).Next(); err != nil {
			t.Errorf("%q: %v", text, err)
		}
		typing.Close()
	}
}

// TestJSONThereAndBack checks that the output of AppendJSON is read back without loss.
func TestJSONThereAndBack(t *testing.T) {
	for _, r := range []*kgo.Record{
		{},
		{Key: []byte{}, Value: []byte{}},
		{Key: []byte("k<&>\"\\\n\u2028é\x7f"), Value: []byte("{\"a\":1}"), Timestamp: time.UnixMilli(5)},
		{Key: []byte{0xff, 0xfe}, Value: []byte{0, 0xc3, 0x28}, Headers: []kgo.RecordHeader{{Key: "é\"", Value: []byte{0xff}}, {Key: "n"}, {Key: "n", Value: []byte{}}}},
	} {
		r.Topic = "t"
		line, err := AppendJSON([]byte("before"), r)
		if err != nil {
			t.Fatal(err)
		}
		text, ok := strings.CutPrefix(string(line), "before")
		if !ok || strings.Count(text, "\n") != 1 || !strings.HasSuffix(text, "\n") {
			t.Errorf("not one line: %q", line)
		}
		if r.Timestamp.IsZero() {
			r.Timestamp = time.UnixMilli(r.Timestamp.UnixMilli()) // how a record without a timestamp is printed
		}
		got := read(text, Input{JSON: true})
		if len(got) != 1 || got[0] != show(r) {
			t.Errorf("%s: %q, want %q", text, got, show(r))
		}
	}
}

// Package json would store U+FFFD instead.
func TestHalfOfASurrogatePair(t *testing.T) {
	for _, text := range []string{
		`{"value":"\ud83d"}`, `{"key":"a\udc00"}`, `{"headers":{"\ud83d":"v"}}`, `{"headers":[{"key":"\ud83d"}]}`,
	} {
		if r, err := ParseJSON([]byte(text)); err == nil || !strings.Contains(err.Error(), "surrogate") {
			t.Errorf("%s: %+v, %v", text, r, err)
		}
	}
	r, err := ParseJSON([]byte(`{"key":"\ud83d\ude00","value":["\ud83d"]}`))
	if err != nil || string(r.Key)+string(r.Value) != `😀["\ud83d"]` {
		t.Errorf("%+v, %v", r, err)
	}
}
