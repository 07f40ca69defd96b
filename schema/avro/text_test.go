package avro

import (
	"fmt"
	"strings"
	"testing"

	"kserver/schema/format"
)

func dependencies(texts ...string) (all []format.Dependency) {
	for _, text := range texts {
		all = append(all, format.Dependency{Name: "dependency", Text: text})
	}
	return all
}

func mustParse(t testing.TB, text string, references ...string) *Schema {
	t.Helper()
	s, err := Parse(text, dependencies(references...))
	if err != nil {
		t.Fatalf("%.300s: %v", text, err)
	}
	return s.(*Schema)
}

// record returns the record R with these fields.
func record(fields ...string) string {
	return `{"type":"record","name":"R","fields":[` + strings.Join(fields, ",") + `]}`
}

// repeat joins n texts. In the pattern, %[1]d is the position, and %[2]d the next one.
func repeat(pattern string, n int) string {
	texts := make([]string, n)
	for i := range texts {
		texts[i] = strings.NewReplacer("%[1]d", fmt.Sprint(i), "%[2]d", fmt.Sprint(i+1)).Replace(pattern)
	}
	return strings.Join(texts, ",")
}

// The interop suite compares many more texts with Java's.
func TestText(t *testing.T) {
	for text, want := range map[string]string{
		`{ "type": "string" } // plain`:            `"string"`,
		`{"b":1.50,"type":"int","a":"/*\/\u00e9"}`: `{"type":"int","b":1.5,"a":"/*/é"}`,
		`{"fields":[{"type":{"name":"a.E","symbols":["X"],"type":"enum"},"doc":"d","name":"e"},{"name":"f","type":{"type":"a.E"}}],
			"name":"a.R","type":"record"}`: `{"type":"record","name":"R","namespace":"a","fields":[` +
			`{"name":"e","type":{"type":"enum","name":"E","symbols":["X"]},"doc":"d"},{"name":"f","type":"E"}]}`,
		`["F",{"type":"array","items":{"type":"fixed","name":"F","size":1}}]`: `[{"type":"fixed","name":"F","size":1},` +
			`{"type":"array","items":"F"}]`,
		`{"type":"fixed","name":"a.F","size":1,"aliases":["a.G",".G","G"]}`: `{"type":"fixed","name":"F","namespace":"a","size":1,` +
			`"aliases":["G",".G"]}`,
		`[{"type":"fixed","name":"R","size":1},{"type":"record","name":"a.R","fields":[{"name":"f","type":".R"}]}]`: `[` +
			`{"type":"fixed","name":"R","size":1},{"type":"record","name":"R","namespace":"a","fields":[{"name":"f","type":".R"}]}]`,
	} {
		if got := mustParse(t, text).Text(); got != want {
			t.Errorf("%s\ngot  %s\nwant %s", text, got, want)
		}
		if again := mustParse(t, want).Text(); again != want {
			t.Errorf("%s becomes %s", want, again)
		}
	}
}

func TestNormalized(t *testing.T) {
	s := mustParse(t, `{"type":"record","name":"R","doc":"","z":{"b":1,"a":2},"a":1,"aliases":["Z","A"],"fields":[
		{"name":"f","type":"double","default":1,"aliases":["z","a"]},
		{"name":"g","type":{"type":"bytes","scale":1,"a":0,"precision":2,"logicalType":"decimal"}}]}`)
	const want = `{"type":"record","name":"R","fields":[{"name":"f","type":"double","default":1.0,"aliases":["a","z"]},` +
		`{"name":"g","type":{"type":"bytes","logicalType":"decimal","precision":2,"scale":1,"a":0}}],` +
		`"a":1,"z":{"a":2,"b":1},"aliases":["A","Z"]}`
	if got := s.Normalized(); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestReferences(t *testing.T) {
	const (
		unit  = `{"type":"enum","name":"Unit","symbols":["M"]}`
		sized = `{"type":"record","name":"Size","fields":[{"name":"unit","type":"Unit"}]}`
		text  = `["null","Size"]`
	)
	s := mustParse(t, text, unit, sized, unit) // a dependency may be reached twice
	resolved, err := s.Resolved()
	if want := `["null",` + strings.Replace(sized, `"Unit"`, unit, 1) + `]`; s.Text() != text || resolved != want || err != nil {
		t.Errorf("%s, resolved: %s, %v", s.Text(), resolved, err)
	}
	if _, err := Parse(text, dependencies(sized)); err == nil || !strings.Contains(err.Error(), `reference "dependency": the type "Unit"`) {
		t.Errorf("without the inner dependency: %v", err)
	}
	if _, err := Parse(strings.Replace(unit, "M", "KM", 1), dependencies(unit)); err == nil {
		t.Error("a type of a dependency is redefined")
	}
}

func TestTextAvoidsNestedTypeOfReference(t *testing.T) {
	const other = `{"type":"record","name":"a.D","fields":[{"name":"f","type":{"type":"fixed","name":"F","size":9}}]}`
	s := mustParse(t, `{"type":"record","name":"a.R","fields":[
		{"name":"x","type":{"type":"fixed","name":".F","size":1}},{"name":"y","type":".F"}]}`, other)
	if got := mustParse(t, s.Text(), other).root.fields[1].node; got.size != 1 {
		t.Errorf("in %s, y is the %s", s.Text(), got)
	}
}

func TestFirstDefinitionIsPrintedOnce(t *testing.T) {
	const definition = `{"type":"fixed","name":"F","size":1,"p":{%s}}`
	text := "[" + fmt.Sprintf(definition, repeat(`"a":[1]`, 1000)) + "," + repeat(fmt.Sprintf(definition, `"a":[1]`), 100) + "]"
	if n := testing.AllocsPerRun(1, func() { _, _ = ParseLenient(text) }); n > 50_000 {
		t.Errorf("%v allocations", n)
	}
}

func TestLongChainOfReferences(t *testing.T) {
	texts := []string{`{"type":"record","name":"R0","fields":[]}`}
	for i := range format.MaxDependencies {
		texts = append(texts, fmt.Sprintf(`{"type":"record","name":"R%d","fields":[{"name":"f","type":["null","R%d"]}]}`, i+1, i))
	}
	last := len(texts) - 1
	reader, writer := mustParse(t, texts[last], texts[:last]...), mustParse(t, texts[last], texts[:last]...)
	if reasons, err := reader.Check(writer, format.Strict); err != nil || reasons != nil {
		t.Error(reasons, err)
	}
}

func TestInvalid(t *testing.T) {
	long := strings.Repeat("n", maxNameBytes-1)
	for text, want := range map[string]string{
		`"int" /*`:      "not JSON",
		`["int","int"]`: "duplicate",
		`[["int"]]`:     "union",
		`{"type":"enum","name":"E","symbols":["A","A"]}`:               "duplicate",
		record(`{"name":"f","type":"int"},{"name":"f","type":"long"}`): "duplicate",
		record(`{"name":"f","type":` + record() + `}`):                 "two different definitions",
		record(`1`): "has no name",
		`{"type":"fixed","size":1,"name":"nn` + long + `"}`:                                "more than 1000 bytes",
		`{"type":"int","a":` + strings.Repeat("[", 5000) + strings.Repeat("]", 5000) + `}`: "nested more than",
		// These are small and flat, but their stored forms are not.
		`[` + repeat(`{"type":"record","name":"R%[1]d","fields":[{"name":"f","type":"R%[2]d"}]}`, 1000) +
			`,{"type":"fixed","name":"R1000","size":1}]`: "nested more than",
		`{"type":"int","a":[` + repeat("1e6", format.MaxTextBytes/5) + `]}`:                                                         "stored form",
		`{"type":"record","name":"R","namespace":"` + long + `","fields":[` + repeat(`{"name":"f%[1]d","type":"R"}`, 10_000) + `]}`: "too complex",
	} {
		if _, err := Parse(text, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.100s: %v, want %s", text, err, want)
		}
	}
}

func TestValidate(t *testing.T) {
	for text, want := range map[string]string{
		`{"type":"fixed","name":"Größe","namespace":"my-server.db","size":1}`:     "",
		record(`{"name":"f","type":["null","string"],"default":"second branch"}`): "",
		record(`{"name":"f","type":"float","default":"NaN"}`):                     "",
		record(`{"name":"f","type":"string","default":null}`):                     `default null of the field "f"`,
		record(`{"name":"f","type":{"type":"map","values":"int"},"default":[]}`):  "not a value of its type, map",
		record(`{"name":"f","type":"R","default":{}}`):                            "not a value of its type",
		record(`{"name":"f-g","type":"int"}`):                                     `the name "f-g"`,
		record(`{"name":"f","type":"int","order":1}`):                             "order",
		`{"type":"enum","name":"E","symbols":["A"],"default":"B"}`:                "none of its symbols",
		record(`{"name":"f","default":{},"type":["R",{"type":"record","name":"S","fields":[` +
			`{"name":"f","default":{},"type":["R","S"]}]}]}`): "too complex",
	} {
		if err := mustParse(t, text).Validate(); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}
