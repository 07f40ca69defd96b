package records

import (
	"encoding/binary"
	"errors"
	"strings"
	"sync"
	"testing"

	"kserver/client/records/payload"
	"kserver/protocol/recordbatch"
	"kserver/schema"
	"kserver/schema/parsers"
)

// registry has an Avro schema with ID 1, a JSON schema with ID 2 and a Protobuf schema with ID 3.
type registry struct{}

func (registry) ByID(id schema.ID, _ string) (*payload.Schema, error) {
	return testSchemas()[id.Number], nil
}

var testSchemas = sync.OnceValue(func() map[int32]*payload.Schema {
	parsed := func(t schema.Type, text string) *payload.Schema {
		s := &payload.Schema{Type: t}
		s.Parsed, s.Err = parsers.All.Parse(t, text, nil)
		return s
	}
	return map[int32]*payload.Schema{
		1: parsed(schema.Avro, `{"type":"record","name":"Payment","fields":[
			{"name":"currency","type":{"type":"enum","name":"Currency","symbols":["EUR","USD"]}},
			{"name":"cents","type":"long"},{"name":"note","type":"string"}]}`),
		2: {Type: schema.JSON},
		3: parsed(schema.Protobuf, `syntax = "proto3";
			message Car { string make = 1; int32 power = 2; Body body = 3; float tons = 4; message Body { int32 doors = 1; } }`),
	}
})

func (registry) ByFingerprint([8]byte) (*payload.Schema, error) { return nil, nil }

// payment returns 1234 cents in USD, in Avro.
func payment(note string) string {
	return string(binary.AppendVarint(binary.AppendVarint([]byte("\x00\x00\x00\x00\x01\x02"), 1234), int64(len(note)))) + note
}

const (
	order = `{"status":"FAILED","id":9007199254740993,"total":12.50,"zip":"007","name":"Ren\u00e9e \ud83d\ude00","note":"say \"hi\", ok",` +
		`"path":"C:\\new\/x","items":[{"price":5,"tags":["a","b"]},{"price":20,"status":"ok"}],"user.id":7,"gift":null,"day":"2024-05-31"}`
	// car is 1: "hi", 2: 150, 3 {1: 5}, 4: the float 1.5.
	car = "\x00\x00\x00\x00\x03\x00\x0a\x02hi\x10\x96\x01\x1a\x02\x08\x05\x25\x00\x00\xc0\x3f"
)

func matches(t *testing.T, q Query, r *recordbatch.Record) bool {
	t.Helper()
	q.Schemas = registry{}
	m, err := newMatcher(q)
	if err != nil {
		t.Fatal(err)
	}
	return m.wants(r)
}

// Every part of the shown text finds its record: as it is, with its lines joined as in the list, and
// without line breaks, as a browser pastes it into a field.
func TestShownTextIsFound(t *testing.T) {
	const withSchema = "\x00\x00\x00\x00\x02" + `{"a":[1,"b c"]}`
	for _, value := range []string{order, withSchema, payment("a\n\"é\""), car, "two\n  lines", "\x01ab\xff"} {
		text := []rune(payload.Show(payload.Input{Bytes: []byte(value)}, registry{}).Text)
		for start := range text {
			for _, size := range []int{1, 2, 3, 5, 9, 17, len(text)} {
				part := string(text[start:min(start+size, len(text))])
				if strings.TrimSpace(part) == "" {
					continue
				}
				for _, typed := range []string{part, strings.ReplaceAll(part, "\n", " "), strings.ReplaceAll(part, "\n ", " ")} {
					if !matches(t, Query{Text: typed}, &recordbatch.Record{Value: []byte(value)}) {
						t.Fatalf("%q does not find %q", typed, value)
					}
				}
			}
		}
	}
}

func TestMatchText(t *testing.T) {
	for _, c := range []struct {
		typed, content string
		want           bool
	}{
		{`"status": "FAILED"`, order, true}, {`"status":"FAILED"`, `{ "status" : "FAILED" }`, true}, {`"status": "OK"`, order, false},
		{"Renée 😀", order, true}, {`\u00E9e`, order, true}, {`\u00e9`, `"é"`, true}, {"renée", order, false},
		{`say "hi"`, order, true}, {`C:\new/x`, order, true}, {"FAI LED", order, false},
		{"FAIL ", order, false}, {" AILED", order, false}, {"12.50 ", order, true}, {" ", "ab", false},
		{"USD", payment(""), true}, {`"cents":1234`, payment(""), true}, {"EUR", payment(""), false},
		{`"power": 150`, car, true}, {`"body": { "doors": 5 }`, car, true}, {`"power": 151`, car, false},
		{"01 61", "\x01ab", true}, {"end", "\x01" + strings.Repeat("x", 5000) + "end", true},
	} {
		for _, r := range []recordbatch.Record{{Value: []byte(c.content)}, {Key: []byte(c.content)}} {
			if got := matches(t, Query{Text: c.typed}, &r); got != c.want {
				t.Errorf("%q in %.40q: %t", c.typed, c.content, got)
			}
		}
	}
	commit := &recordbatch.Record{Key: []byte("\x00\x01\x00\x01g\x00\x01t\x00\x00\x00\x07")}
	if !matches(t, Query{Topic: "__consumer_offsets", Text: `"partition": 7`, Filter: "key.group=g value=null"}, commit) {
		t.Error("a committed offset is not found")
	}
}

func TestFilter(t *testing.T) {
	for _, c := range []struct {
		value   string
		yes, no []string
	}{
		{order, []string{
			"status=FAILED", `status == "FAILED"`, "value.status=FAILED", "status!=ok", "status~AIL", "total=12.5", "total>=12.5 total<13",
			"id=9007199254740993", "id>9007199254740992", "zip=007", "zip<8", `name="Renée 😀"`, `"note"="say \"hi\", ok"`, "gift=null",
			"items.price>10 AND items.price<10", "items.tags=b", "items.status=ok", "user.id=7", "day>2024-05-01", "key=k", "key!=j",
		}, []string{
			"status=ok", "status=FAIL", "status!=FAILED", "stat=FAILED", "price=5", "total>12.5", "total<12.5", "zip=7",
			"id=9007199254740992",
			"missing!=1", "items.price!=5", "items=5", "status>1", "total<x", "status=FAILED total=1", "status.x=FAILED", "key.status=FAILED",
			"value=null", "header.status=FAILED",
		}},
		{payment("x"), []string{"currency=USD cents>1e3"}, []string{"currency=EUR"}},
		{car, []string{"1=hi", "2>=150", "3.1=5", "4=1.5"}, []string{"1=5", "3=5", "3.2=150"}},
		{car, []string{"make=hi", "power>=150", "body.doors=5", "tons=1.5"}, []string{"doors=5"}},
		{`status: "FAILED"`, []string{"value~FAILED"}, []string{"status=FAILED"}},
		{`[{"a":1},{"a":2}]`, []string{"a=2"}, []string{"a=3"}},
		{`{}}]"a":1`, nil, []string{"a=1"}},
	} {
		for want, filters := range map[bool][]string{true: c.yes, false: c.no} {
			for _, filter := range filters {
				if got := matches(t, Query{Filter: filter}, &recordbatch.Record{Key: []byte("k"), Value: []byte(c.value)}); got != want {
					t.Errorf("%s in %.40q: %t", filter, c.value, got)
				}
			}
		}
	}
}

func TestInvalidFilterIsRefused(t *testing.T) {
	for _, filter := range []string{
		"status", "status=", "=1", "a=1 or b=2", "a=1 and", `a="x`, `a="\x"`, "a='x'", "a=>1", "a[0]=1", "a=Ann Lee", "a= b=2",
		strings.Repeat("a=1 ", maxPattern),
	} {
		_, err := newMatcher(Query{Filter: filter})
		if _, ok := errors.AsType[*QueryError](err); !ok {
			t.Errorf("%.40s: %v", filter, err)
		}
	}
}
