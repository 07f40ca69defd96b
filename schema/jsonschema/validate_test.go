package jsonschema

import (
	"errors"
	"strings"
	"testing"

	"kserver/schema/format"
)

func TestFromJSON(t *testing.T) {
	const order = `{"properties":{"lines":{"items":{"properties":{"n":{"type":["integer","null"],"minimum":0.5}},"required":["n"]}}}}`
	dependent := `{"$schema":"` + draftURLs["2020"] + `","dependentRequired":{"enum":["a"],"$comment":["b"]}}`
	for _, c := range []struct{ schema, value, want string }{
		{order, `{"lines":[{"n":1.0},{"n":null}]}`, ""},
		{order, `{"lines":[{"n":1},{"n":0}]}`, "the value at /lines/1/n is 0, but minimum is 0.5"},
		{order, `{"lines":[{"n":"1"}]}`, "the value at /lines/0/n must be of type null or integer, not string"},
		{order, `{"lines":[{}]}`, `the value at /lines/0 lacks the required property "n"`},
		{order, `{"lines":[{"n":1e999999999}]}`, "exponent"},
		{order, strings.Repeat("[", 100_000), "exceeded max depth"},
		{order, strings.Repeat("[", 201) + strings.Repeat("]", 201), "nested more than"},
		{order, `{"lines"`, "invalid JSON"},
		{`{"additionalProperties":false}`, `{"a/b":1}`, "the value at /a~1b is not allowed"},
		{`{"oneOf":[{"type":"null"},{"type":"string","maxLength":1}]}`, `"ab"`, "at most 1 characters, not 2"},
		{dependent, `{"enum":1,"a":1}`, ""},
		{dependent, `{"enum":1}`, `lacks the required property "a"`},
		{dependent, `{"$comment":1}`, `lacks the required property "b"`},
		{`{"format":"date"}`, `"2020-13-01"`, "must have the format date"},
		{`{"$schema":"` + draftURLs["2020"] + `","format":"date"}`, `"2020-13-01"`, ""},
		{`{"pattern":"^(?!x)"}`, `"a"`, "cannot be checked"},
		{`{"not":{"pattern":"^(?!x)"}}`, `"a"`, "cannot be checked"},
		{`{"pattern":"^(?!x)"}`, `1`, ""},
		{`{"$ref":"` + draftURLs["2020"] + `"}`, `{"items":{"items":{}}}`, ""},
		{`{"$ref":"` + draftURLs["2020"] + `"}`, `{"items":{"minimum":"1"}}`, "/items/minimum must be of type number"},
		{`{"$ref":"` + draftURLs["2019"] + `"}`, `{"not":{"minimum":"1"}}`, "/not/minimum must be of type number"},
	} {
		_, err := mustParse(t, c.schema).FromJSON([]byte(c.value), "")
		wantError(t, c.value, err, c.want)
	}
}

func TestPayloads(t *testing.T) {
	s := mustParse(t, `{"title":"Order"}`)
	const spaced, compact = ` { "b": 1.0, "a": [ "<" ] }`, `{"b":1.0,"a":["<"]}`
	if got, err := s.FromJSON([]byte(spaced), "Order"); string(got) != compact {
		t.Errorf("FromJSON: got %s, %v", got, err)
	}
	if got, err := s.ToJSON([]byte(spaced), len(compact)); string(got) != compact {
		t.Errorf("ToJSON: got %s, %v", got, err)
	}
	_, err := s.FromJSON([]byte(spaced), "Other")
	wantError(t, "another name", err, `title is "Order"`)
	_, err = s.ToJSON([]byte(spaced), len(compact)-1)
	wantError(t, "too long", err, "the limit is")
	_, err = s.ToJSON([]byte(`{"b"`), 100)
	wantError(t, "truncated", err, "invalid JSON")
}

func TestFromJSONIsBounded(t *testing.T) {
	for _, c := range []struct{ schema, value string }{
		{`{"$ref":"#/definitions/d0","definitions":{` +
			repeat(60, `"d§":{"allOf":[{"$ref":"#/definitions/d¶"},{"$ref":"#/definitions/d¶"}]}`) + `,"d60":{"type":"null"}}}`, `null`},
		{`{"allOf":[` + repeat(2000, `{"not":{"pattern":"(a|b){1000}c§"}}`) + `]}`, `"` + strings.Repeat("x", 2000) + `"`},
	} {
		if _, err := mustParse(t, c.schema).FromJSON([]byte(c.value), ""); !errors.Is(err, format.ErrTooComplex) {
			t.Errorf("%.50s: got %v, want ErrTooComplex", c.schema, err)
		}
	}
}

func TestPatternsMeanWhatTheyDoInECMA262(t *testing.T) {
	for _, c := range []struct {
		pattern, text string
		want          answer
	}{
		{`^\u00e9\u{1F600}$`, "é😀", yes},
		{`^.$`, "\r", no},
		{`^[^]$`, "\n", yes},
		{`[]`, "a", no},
		{`^\s[\s-x]\S[^\S]$`, "\u00a0-a\ufeff", yes},
		{`\S`, "\u2003", no},
		{`^[[:alpha:]$`, ":", yes},
		{`^\cJ[\b]\/$`, "\n\b/", yes},
		{`^(?<year>\d{4})\p{L}$`, "2020é", yes},
		{`(?=a)`, "a", maybe},
		{`(a)\1`, "aa", maybe},
		{`\ud83d\ude00`, "😀", maybe},
	} {
		if got := newJob(maxSteps).match(c.pattern, c.text); got != c.want {
			t.Errorf("%s on %q: got %d, want %d", c.pattern, c.text, got, c.want)
		}
	}
}

func TestDisjointPatterns(t *testing.T) {
	for other, want := range map[string]bool{"^b": true, "^ac+": true, "^a": false, "^ac?": false, "^c|b": false, "c": false, "^.": false} {
		if got := areDisjoint("^ab", other); got != want {
			t.Errorf("^ab and %s: got %t", other, got)
		}
	}
}
