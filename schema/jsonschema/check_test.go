package jsonschema

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"kserver/schema/format"
)

var draftURLs = map[string]string{
	"4":    "http://json-schema.org/draft-04/schema#",
	"7":    "http://json-schema.org/draft-07/schema#",
	"2019": "https://json-schema.org/draft/2019-09/schema",
	"2020": "https://json-schema.org/draft/2020-12/schema",
}

func mustParse(t testing.TB, text string, dependencies ...format.Dependency) *schema {
	t.Helper()
	s, err := Parse(text, dependencies)
	if err != nil {
		t.Fatalf("%.300s: %v", text, err)
	}
	return s.(*schema)
}

func mustCheck(t testing.TB, reader, writer *schema, policy format.Policy) []format.Reason {
	t.Helper()
	reasons, err := reader.Check(writer, policy)
	if err != nil {
		t.Fatal(err)
	}
	return reasons
}

// TestRules runs the cases in testdata. The command states the verdicts of STRICT, which -rewrite does not
// change. The output has the reasons, and those of LENIENT if they differ.
func TestRules(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		if !strings.HasSuffix(path, ".txt") {
			return
		}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			older, newer := parseSide(t, d, "old"), parseSide(t, d, "new")
			return compare(t, d, "backward", newer, older) + compare(t, d, "forward", older, newer)
		})
	})
}

func parseSide(t *testing.T, d *datadriven.TestData, side string) *schema {
	var text, draft string
	var dependencies []format.Dependency
	for line := range strings.SplitSeq(d.Input, "\n") {
		switch label, rest, _ := strings.Cut(line, " "); label {
		case side:
			text = rest
		case side + "-reference":
			name, text, _ := strings.Cut(rest, " ")
			dependencies = append(dependencies, format.Dependency{Name: name, Text: text})
		}
	}
	if d.MaybeScanArgs(t, "draft", &draft) && text != "{}" {
		text = fmt.Sprintf(`{"$schema":%q,%s`, draftURLs[draft], text[1:])
	}
	return mustParse(t, text, dependencies...)
}

func compare(t *testing.T, d *datadriven.TestData, direction string, reader, writer *schema) string {
	list := func(policy format.Policy) string {
		var lines []string
		for _, r := range mustCheck(t, reader, writer, policy) {
			lines = append(lines, r.Type+" "+r.Path)
			if !strings.Contains(r.Text, format.Reader) || !strings.Contains(r.Text, format.Writer) || strings.Contains(r.Text, "%!") {
				t.Errorf("%s: malformed text %q", d.Pos, r.Text)
			}
		}
		if lines == nil {
			return "compatible"
		}
		return strings.Join(lines, ", ")
	}
	var want string
	d.ScanArgs(t, direction, &want)
	strict, lenient := list(format.Strict), list(format.Lenient)
	if (strict == "compatible") != (want == "compatible") {
		t.Errorf("%s: %s is %s, want %s\n%s", d.Pos, direction, strict, want, d.Input)
	}
	if lenient != strict {
		return fmt.Sprintf("%s: %s\n%[1]s, lenient: %[3]s\n", direction, strict, lenient)
	}
	return fmt.Sprintf("%s: %s\n", direction, strict)
}

func TestReasonForOpenObjectGivesAdvice(t *testing.T) {
	reasons := mustCheck(t, mustParse(t, `{"properties":{"note":{"type":"string"}}}`), mustParse(t, `{}`), format.Strict)
	for _, want := range []string{`"note"`, `"compatibilityPolicy": "LENIENT"`, `"additionalProperties": false`} {
		if len(reasons) != 1 || !strings.Contains(reasons[0].Text, want) {
			t.Errorf("%q does not mention %s", reasons, want)
		}
	}
}

func TestNamesCannotForgePlaceholders(t *testing.T) {
	reader := mustParse(t, `{"properties":{"\u0000r":{"enum":[1]}},"required":["\u0000w"]}`)
	for _, r := range mustCheck(t, reader, mustParse(t, `{"properties":{"\u0000r":{"const":"\u0000w"}}}`), format.Strict) {
		if strings.Count(r.Text+r.Path, "\x00") != 2 {
			t.Errorf("%q", r)
		}
	}
}

// repeat joins n copies of item by commas. In each, § is its index and ¶ the next index.
func repeat(n int, item string) string {
	items := make([]string, n)
	for i := range items {
		items[i] = strings.NewReplacer("§", fmt.Sprint(i), "¶", fmt.Sprint(i+1)).Replace(item)
	}
	return strings.Join(items, ",")
}

// Large schemas of ordinary shapes get a verdict. TYPE is integer in the old one, and number in the new one.
func TestLargeSchemas(t *testing.T) {
	const event = `{"type":"object","properties":{"kind":{"const":§},"a":{"type":"string"},"v":{"type":"TYPE"}},"required":["kind"]}`
	for name, text := range map[string]string{
		"properties": `{"properties":{` + repeat(3000, `"p§":{"type":"TYPE"}`) + `},"additionalProperties":false}`,
		"events":     `{"oneOf":[` + repeat(80, event) + `]}`,
		"enum":       `{"properties":{"v":{"type":"TYPE"}},"items":{"enum":[` + repeat(20000, `"v§"`) + `]}}`,
		"conditions": `{"allOf":[` + repeat(40, `{"if":`+strings.ReplaceAll(event, "TYPE", "null")+`,"then":{"required":["p§"]}}`) +
			`,{"if":{"required":["x"]},"then":{"properties":{"x":{"type":"TYPE"}}}}]}`,
		"shared definitions": `{"$ref":"#/definitions/d0","definitions":{` +
			repeat(500, `"d§":{"properties":{"a":{"$ref":"#/definitions/d¶"},"b":{"$ref":"#/definitions/d¶"},"up":{"$ref":"#"}}}`) +
			`,"d500":{"type":"TYPE"}}}`,
	} {
		t.Run(name, func(t *testing.T) {
			older, newer := mustParse(t, strings.ReplaceAll(text, "TYPE", "integer")), mustParse(t, strings.ReplaceAll(text, "TYPE", "number"))
			if reasons := mustCheck(t, newer, older, format.Strict); len(reasons) > 0 {
				t.Errorf("backward: %q", reasons[0])
			}
			if reasons := mustCheck(t, older, newer, format.Strict); len(reasons) == 0 || len(reasons) > format.MaxReasons {
				t.Errorf("forward: %d reasons", len(reasons))
			}
		})
	}
}

func TestCheckIsBounded(t *testing.T) {
	// Only the last two choices together show that z is required, so all combinations of the others are tried.
	text := `{"type":"object","allOf":[` + repeat(40, `{"anyOf":[{"required":["a§"]},{"required":["b§"]}]}`) +
		`,{"anyOf":[{"required":["z"]},{"required":["y"]}]},{"anyOf":[{"required":["z"]},{"properties":{"y":false}}]}]}`
	writer := mustParse(t, text)
	if _, err := mustParse(t, `{"required":["z"]}`).Check(writer, format.Strict); !errors.Is(err, format.ErrTooComplex) {
		t.Errorf("got %v, want ErrTooComplex", err)
	}
	for _, same := range []string{text, `{"title":"other",` + text[1:]} {
		if reasons := mustCheck(t, mustParse(t, same), writer, format.Strict); len(reasons) > 0 {
			t.Errorf("incompatible with itself: %q", reasons)
		}
	}
}
