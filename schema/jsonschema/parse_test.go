package jsonschema

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"kserver/schema/format"
)

func wantError(t *testing.T, what string, err error, want string) {
	t.Helper()
	if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
		t.Errorf("%.200s: got error %v, want %q", what, err, want)
	}
}

func TestTexts(t *testing.T) {
	s := mustParse(t, ` { "title": "Caf\u00e9 <\/>\n", "maximum": 1.50E+2, "enum": [ {"b": 2, "a": null}, true ] } `)
	if want := `{"title":"Café </>\n","maximum":1.50E+2,"enum":[{"b":2,"a":null},true]}`; s.Text() != want {
		t.Errorf("Text: got %s, want %s", s.Text(), want)
	}
	if want := `{"enum":[{"a":null,"b":2},true],"maximum":1.50E+2,"title":"Café </>\n"}`; s.Normalized() != want {
		t.Errorf("Normalized: got %s, want %s", s.Normalized(), want)
	}
	if !slices.Equal(s.Names(), []string{"Café </>\n"}) || mustParse(t, `true`).Names() != nil {
		t.Errorf("Names: got %q", s.Names())
	}
}

func TestMemoryBytesCountsSubschemas(t *testing.T) {
	if s := mustParse(t, `{"allOf":[`+repeat(100, `{}`)+`]}`); s.MemoryBytes() < 100*int(reflect.TypeFor[node]().Size()) {
		t.Errorf("101 nodes take only %d bytes", s.MemoryBytes())
	}
}

func TestParse(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{``, "unexpected end"},
		{`{"type":`, "unexpected end"},
		{`{"a":1]`, "invalid JSON"},
		{`{} {}`, "after top-level value"},
		{"{\"title\":\"\xff\"}", "not UTF-8"},
		{`"string"`, "not a valid schema"},
		{`{"properties":{"a":{"type":"text"}}}`, "/properties/a/type"},
		{`{"multipleOf":0}`, "/multipleOf"},
		{`{"$ref":"#/definitions/none"}`, "not found"},
		{`{"$ref":"#/%64efault","default":{}}`, "does not point to a schema"},
		{`{"$ref":"#/definitions","definitions":{}}`, "does not point to a schema"},
		{`{"$ref":"#/definitions/default","definitions":{"default":{}}}`, ""},
		{`{"$ref":"#"}`, "refers to itself"},
		{`{"anyOf":[{"type":"null"},{"not":{"$ref":"#"}}]}`, "refers to itself"},
		{`{"pattern":"(a"}`, "missing closing )"},
		{`{"patternProperties":{"[z-a]":{}}}`, "invalid character class range"},
		{`{"maximum":1e999999999}`, "exponent"},
		{`{"enum":[1e-99999999999999999999]}`, "exponent"},
		{`{"const":` + strings.Repeat("9", 1000) + `}`, "length"},
		{strings.Repeat(`{"not":`, 100_000), "exceeded max depth"},
		{strings.Repeat(`{"not":`, 201) + "true" + strings.Repeat("}", 201), "nested more than"},

		{strings.Repeat(`{"not":`, format.MaxDepth-1) + "{}" + strings.Repeat("}", format.MaxDepth-1), ""},
		{`{"maximum":1.7976931348623157e308,"minimum":4.9e-324}`, ""},
		{`{"pattern":"^(?=.*\\d)(?<!x)(?<n>a)\\k<n>\\1\\p{Script=Greek}[^]a{2000}$"}`, ""},
		{`{"$schema":"http://json-schema.org/draft-04/schema#","required":[],"enum":[1,1.0]}`, ""},
		{`{"required":["a","a"],"examples":"a"}`, ""},
		{`{"type":["null","string","null"],"$comment":["a","b"]}`, ""},
		{`{"$schema":"http://json-schema.org/draft-06/schema#","items":{"$ref":"http://json-schema.org/draft-06/schema#"}}`, ""},
	} {
		_, err := Parse(c.text, nil)
		wantError(t, c.text, err, c.want)
	}
}

func TestParseIsBounded(t *testing.T) {
	var outwards string
	for depth := 150; depth >= 0; depth-- {
		outwards += `{"$ref":"#/x` + strings.Repeat("/not", depth) + `"},`
	}
	for name, text := range map[string]string{
		"subschemas":   `{"allOf":[` + repeat(50_000, `{}`) + `]}`,
		"long paths":   `{"properties":{"` + strings.Repeat("n", 500_000) + `":{"allOf":[` + repeat(1000, `true`) + `]}}}`,
		"no schemas":   `{"allOf":[` + repeat(100_000, `"a"`) + `]}`,
		"resources":    `{"allOf":[` + repeat(15_000, `{"$id":"r§"}`) + `]}`,
		"unusual refs": `{"allOf":[` + repeat(8000, `{"$ref":"#/x/§"}`) + `],"x":[` + repeat(8000, `{}`) + `]}`,
		"unusual refs in many resources": `{"allOf":[` +
			repeat(70, `{"$id":"r§","x":[{}`+strings.Repeat(`,{}`, 70)+`],"allOf":[`+repeat(70, `{"$ref":"#/x/§"}`)+`]}`) + `]}`,
		"refs to nested schemas": `{"allOf":[` + outwards + `{}],"x":` +
			strings.Repeat(`{"not":`, 150) + `{"allOf":[` + repeat(2000, `{}`) + `]}` + strings.Repeat(`}`, 151),
		"long $id": `{"items":{"$id":"` + strings.Repeat("n", 100_000) + `"}}`,
		"dynamic scopes": `{"$schema":"` + draftURLs["2020"] + `","$ref":"a0","$defs":{` +
			repeat(30, `"a§":{"$id":"a§","anyOf":[{"$ref":"b§"},{"$ref":"a¶"}]},"b§":{"$id":"b§","$dynamicAnchor":"n§","$ref":"a¶"}`) +
			`,"a30":{"$id":"a30"}}}`,
	} {
		if _, err := Parse(text, nil); !errors.Is(err, format.ErrTooComplex) {
			t.Errorf("%s: got %v, want ErrTooComplex", name, err)
		}
	}
}

func TestReferences(t *testing.T) {
	const integer = `{"type":"integer"}`
	for _, c := range []struct {
		text         string
		dependencies []string // names and texts
	}{
		{`{"$ref":"n.json"}`, []string{"n.json", integer}},
		{`{"$ref":"com.example.N#"}`, []string{"com.example.N", integer}},
		{`{"$ref":"my types:n"}`, []string{"my types:n", integer}},
		{`{"$ref":"./n.json"}`, []string{"n.json", integer}},
		{`{"$ref":"../n.json#/definitions/n"}`, []string{"../n.json", `{"definitions":{"n":` + integer + `}}`}},
		{`{"$ref":"https://example.com/n"}`, []string{"https://example.com/n", integer}},
		{`{"$ref":"https://example.com/n"}`, []string{"other", `{"$id":"https://example.com/n","type":"integer"}`}},
		{`{"$id":"https://example.com/a/r","allOf":[{"$ref":"n.json"}]}`, []string{"n.json", integer}},
		{`{"$id":"https://example.com/a/r","allOf":[{"$ref":"n.json"}]}`, []string{"https://example.com/a/n.json", integer}},
		{`{"$id":"https://example.com/a/r","allOf":[{"$ref":"https://example.com/a/n.json"}]}`, []string{"n.json", integer}},
		{`{"$id":"urn:example:r","allOf":[{"$ref":"n.json"}]}`, []string{"n.json", integer}},
		{`{"$ref":"dir/m.json"}`, []string{"n.json", integer, "dir/m.json", `{"$ref":"n.json"}`}},
		{`{"$ref":"dir/m.json"}`, []string{"dir/n.json", integer, "dir/m.json", `{"$ref":"n.json"}`}},
		{`{"$schema":"meta","type":"integer"}`, []string{"meta", `{"$schema":"` + draftURLs["7"] + `"}`}},
	} {
		var dependencies []format.Dependency
		for d := range slices.Chunk(c.dependencies, 2) {
			dependencies = append(dependencies, format.Dependency{Name: d[0], Text: d[1]})
		}
		s := mustParse(t, c.text, dependencies...)
		_, err := s.FromJSON([]byte(`"a"`), "")
		wantError(t, c.text, err, "must be of type integer")
		wantError(t, c.text, s.Validate(), "")
		if s.Text() != c.text {
			t.Errorf("Text: got %s, want %s", s.Text(), c.text)
		}
	}
}

// The file and the server hold a valid schema, so that a loader that read them would succeed.
func TestFilesAndURLsAreNeverRead(t *testing.T) {
	content := `{"$schema":"` + draftURLs["7"] + `"}`
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		fmt.Fprint(w, content)
	}))
	defer server.Close()
	dir := t.TempDir()
	t.Chdir(dir)
	file := filepath.Join(dir, "s.json")
	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, target := range []string{"s.json", file, "file://" + file, server.URL + "/s.json"} {
		for _, template := range []string{
			`{"$ref":%q}`, `{"$schema":%q}`, `{"$id":%q,"items":{"$ref":"s.json?again"}}`,
			`{"$schema":"` + draftURLs["2020"] + `","$dynamicRef":%q}`,
		} {
			text := fmt.Sprintf(template, target)
			for _, root := range []string{text, `{"$ref":"inner"}`} {
				s, err := Parse(root, []format.Dependency{{Name: "inner", Text: text}})
				if err == nil {
					err = s.(format.Validator).Validate()
				}
				wantError(t, text, err, "files and URLs are never read")
			}
		}
	}
	if n := requests.Load(); n > 0 {
		t.Errorf("the server got %d requests", n)
	}
}

func TestReferenceCannotReplaceMetaSchema(t *testing.T) {
	s := mustParse(t, `{"$ref":"`+draftURLs["7"]+`"}`, format.Dependency{Name: draftURLs["7"], Text: `{"properties":{"type":{"anyOf":[]}}}`})
	_, err := s.FromJSON([]byte(`{"type":"text"}`), "")
	wantError(t, "an unknown type", err, "/type must be one of")
}

func TestStoredSchemaWithUnknownDraftIsOfDraft7(t *testing.T) {
	_, err := mustParse(t, `{"$schema":"urn:example:draft","items":[{"const":1}]}`).FromJSON([]byte(`[2]`), "")
	wantError(t, "[2]", err, "must be one of [1]")
}

func FuzzSchemas(f *testing.F) {
	files, _ := filepath.Glob("testdata/*.txt")
	for _, file := range files {
		content, _ := os.ReadFile(file)
		for _, c := range strings.Split(string(content), "\nold ")[1:] {
			lines := strings.Split(c, "\n")
			f.Add(lines[0], strings.TrimPrefix(lines[1], "new "), `{"a":[1,"b",{"k":null}]}`)
		}
	}
	f.Fuzz(func(t *testing.T, a, b, value string) {
		writer, err := Parse(a, nil)
		if err != nil {
			return
		}
		again := mustParse(t, writer.Text())
		if again.Text() != writer.Text() || mustParse(t, writer.Normalized()).Text() != writer.Normalized() {
			t.Errorf("parsing %s changes it", writer.Text())
		}
		if reasons := mustCheck(t, again, writer.(*schema), format.Strict); len(reasons) > 0 {
			t.Errorf("incompatible with itself: %q", reasons)
		}
		reader, err := Parse(b, []format.Dependency{{Name: "a", Text: a}})
		if err != nil {
			return
		}
		_, _ = reader.Check(writer, format.Lenient)
		reasons, err := reader.(*schema).check(again, exact, nil)
		if payload, invalid := writer.FromJSON([]byte(value), ""); invalid == nil && err == nil && len(reasons) == 0 {
			_, err := reader.FromJSON(payload, "")
			if v, ok := errors.AsType[*violation](err); ok && !v.undecided {
				t.Errorf("compatible, but %v", v)
			}
		}
	})
}
