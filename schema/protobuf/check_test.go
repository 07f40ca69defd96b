package protobuf

import (
	"fmt"
	"strings"
	"testing"

	"kserver/schema/format"
)

// parseWithImport parses "TEXT" or "TEXT | IMPORTED TEXT". Both are proto3, unless they start with "proto2" or an edition.
func parseWithImport(t *testing.T, text string) *Schema {
	t.Helper()
	withSyntax := func(text string) string {
		if rest, ok := strings.CutPrefix(text, "proto2"); ok || strings.HasPrefix(text, "edition") {
			return rest
		}
		return proto3 + text
	}
	text, imported, ok := strings.Cut(text, " | ")
	if !ok {
		return mustParse(t, withSyntax(text))
	}
	if !strings.Contains(text, "import") {
		text += ` import "other";`
	}
	return mustParse(t, withSyntax(text), format.Dependency{Name: "other", Text: withSyntax(imported)})
}

func verdict(t *testing.T, r, w *Schema) string {
	t.Helper()
	reasons, err := r.Check(w, format.Strict)
	if err != nil {
		t.Fatal(err)
	}
	var list []string
	for _, reason := range reasons {
		if s := reason.Text; !strings.Contains(s, format.Reader) || !strings.Contains(s, format.Writer) || strings.Contains(s, "%!") {
			t.Errorf("bad text: %q", reason.Text)
		}
		list = append(list, reason.Type+" "+reason.Path)
	}
	return strings.Join(list, ", ")
}

func TestRules(t *testing.T) {
	const same = "the same reasons in both directions"
	m := func(body string) string { return "message M { " + body + " }" }
	m2 := func(body string) string { return "proto2 " + m(body) }
	for _, c := range []struct{ name, old, new, backward, forward string }{
		{"package", "package a;", "package b;", "PACKAGE_CHANGED #/", same},
		{"package added", m("M m = 1;"), "package b;" + m("M m = 1;"), "PACKAGE_CHANGED #/", same},
		{"message added", m(""), m("") + "message N {}", "", "MESSAGE_REMOVED #/N"},
		{"nested message added", m(""), m("message N {}"), "", "MESSAGE_REMOVED #/M/N"},
		{"message renamed", m(""), "message N {}", "MESSAGE_REMOVED #/M", "MESSAGE_REMOVED #/N"},
		{"message moved", m("") + "message N {}", "message N {}" + m(""), "", ""},
		{"enum added", m(""), m("enum E { A = 0; }") + "enum F { B = 0; }", "", ""},
		{"enum value added", "enum E { A = 0; }", "enum E { A = 0; B = 1; }", "", ""},
		{"enum value renamed", "enum E { A = 0; }", "enum E { B = 0; }", "", ""},
		{"field added", m(""), m("int32 a = 1; optional bool b = 2; map<bool, M> c = 3;"), "", ""},
		{"field renamed", m("int32 a = 1; map<bool, M> c = 3;"), m("int32 b = 1; map<bool, M> d = 3;"), "", ""},
		{"field renumbered", m("int32 a = 1;"), m("string a = 2;"), "", ""},
		{"service and option", m(""), m("option deprecated = true;") + "service S {}", "", ""},
		{"syntax", m2("optional int32 a = 1;"), m("int32 a = 1;"), "", ""},

		{"scalar to message", m("bytes a = 1;"), m("M a = 1;"), "FIELD_KIND_CHANGED #/M/1", same},
		{"enum to message", m("E a = 1; enum E { A = 0; }"), m("M a = 1;"), "FIELD_KIND_CHANGED #/M/1", same},
		{"list to map", m("repeated M a = 1;"), m("map<bool, M> a = 1;"), "FIELD_KIND_CHANGED #/M/1", same},
		{"other enum", m("E a = 1; enum E { A = 0; }"), m("F a = 1; enum F { B = 0; }"), "", ""},
		{"other message", m("M a = 1; message N {}"), m("N a = 1; message N {}"), "FIELD_NAMED_TYPE_CHANGED #/M/1", same},
		{"map widened", m("map<int32, string> a = 1;"), m("map<int64, bytes> a = 1;"), "", ""},
		{"map key", m("map<int32, M> a = 1;"), m("map<string, M> a = 1;"), "FIELD_SCALAR_KIND_CHANGED #/M/1", same},
		{"map value", m("map<int32, M> a = 1;"), m("map<int32, bool> a = 1;"), "FIELD_KIND_CHANGED #/M/1", same},
		{"nested field", m("message N { bool a = 1; }"), m("message N { float a = 1; }"), "FIELD_SCALAR_KIND_CHANGED #/M/N/1", same},

		{"presence", m("int32 a = 1;"), m("optional int32 a = 1;"), "", ""},
		{"repeated number", m("optional int32 a = 1;"), m("repeated int32 a = 1;"), "FIELD_NUMERIC_LABEL_CHANGED #/M/1", same},
		{"repeated plain number", m("double a = 1;"), m("repeated double a = 1;"), "FIELD_NUMERIC_LABEL_CHANGED #/M/1", same},
		{"repeated string and message", m("string a = 1; M b = 2;"), m("repeated string a = 1; repeated M b = 2;"), "", ""},
		{"required number", m2("optional int32 a = 1;"), m2("required int32 a = 1;"), "FIELD_NUMERIC_LABEL_CHANGED #/M/1", same},
		{"required string", m2("optional string a = 1;"), m2("required string a = 1;"), "REQUIRED_FIELD_ADDED #/M/1", ""},
		{"required added", m2(""), m2("required M a = 1;"), "REQUIRED_FIELD_ADDED #/M/1", "REQUIRED_FIELD_REMOVED #/M/1"},
		{
			"required in an edition", m(""), `edition = "2023";` + m("bool a = 1 [features.field_presence = LEGACY_REQUIRED];"),
			"REQUIRED_FIELD_ADDED #/M/1", "REQUIRED_FIELD_REMOVED #/M/1",
		},

		{"oneof added", m(""), m("oneof o { bool a = 1; bool b = 2; }"), "", ""},
		{"oneof renamed", m("oneof o { bool a = 1; bool b = 2; }"), m("oneof p { bool a = 1; bool b = 2; }"), "", ""},
		{"oneof field added", m("oneof o { bool a = 1; }"), m("oneof o { bool a = 1; bool b = 2; }"), "", "ONEOF_FIELD_REMOVED #/M/o/2"},
		{
			"oneof fields replaced", m("oneof o { bool a = 1; }"), m("oneof o { bool b = 2; }"),
			"ONEOF_FIELD_REMOVED #/M/o/1", "ONEOF_FIELD_REMOVED #/M/o/2",
		},
		{"one field to a new oneof", m("bool a = 1;"), m("oneof o { bool a = 1; }"), "", ""},
		{"one field and a new one", m("bool a = 1;"), m("oneof o { bool a = 1; bool b = 2; }"), "", "ONEOF_FIELD_REMOVED #/M/o/2"},
		{
			"two fields to a oneof", m("bool a = 1; optional bool b = 2;"), m("oneof o { bool a = 1; bool b = 2; }"),
			"MULTIPLE_FIELDS_MOVED_TO_ONEOF #/M/o", "",
		},
		{
			"field to an existing oneof", m("bool a = 1; oneof o { bool b = 2; }"), m("oneof o { bool a = 1; bool b = 2; }"),
			"FIELD_MOVED_TO_EXISTING_ONEOF #/M/o", "",
		},
		{
			"oneofs merged", m("oneof o { bool a = 1; } oneof p { bool b = 2; }"), m("oneof o { bool a = 1; bool b = 2; }"),
			"FIELD_MOVED_TO_EXISTING_ONEOF #/M/o", "",
		},
		{
			"type in a oneof", m("bool a = 1;"), m("oneof o { string a = 1; }"),
			"FIELD_SCALAR_KIND_CHANGED #/M/o/1", "FIELD_SCALAR_KIND_CHANGED #/M/1",
		},

		{"group added", m2(""), m2("optional group G = 1 {}"), "", ""},
		{"group to message", m2("optional group G = 1 {}"), m2("optional G g = 1; message G {}"), "FIELD_KIND_CHANGED #/M/1", same},
		{
			"in a group", m2("optional group G = 1 { optional bool a = 2; }"), m2("optional group G = 1 { optional float a = 2; }"),
			"FIELD_SCALAR_KIND_CHANGED #/M/G/2, FIELD_NAMED_TYPE_CHANGED #/M/1", same,
		},

		{"imported field", m("N n = 1;") + " | message N { N n = 1; }", m("N n = 1;") + " | message N { N n = 1; bool b = 2; }", "", ""},
		{"unused import changed", m("") + " | message N { bool b = 1; }", m("") + " | message N { float b = 1; }", "", ""},
		{"imported package", m("a.N n = 1;") + " | package a; message N {}", m("b.N n = 1;") + " | package b; message N {}", "", ""},
		{"message moved to an import", m("N n = 1;") + "message N {}", m("N n = 1;") + " | message N {}", "MESSAGE_REMOVED #/N", ""},
		{
			"imported field changed",
			m("map<bool, N> n = 1;") + " | message N { O o = 2; } message O { N n = 1; bool b = 3; }",
			m("map<bool, N> n = 1;") + " | message N { O o = 2; } message O { N n = 1; float b = 3; }",
			"FIELD_SCALAR_KIND_CHANGED #/O/3, FIELD_NAMED_TYPE_CHANGED #/N/2, FIELD_NAMED_TYPE_CHANGED #/M/1", same,
		},
		{
			"forwarded file", `import public "other"; | ` + m("bool a = 1;"), `import public "other"; | ` + m("float a = 1;"),
			"FIELD_SCALAR_KIND_CHANGED #/M/1", same,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			before, after := parseWithImport(t, c.old), parseWithImport(t, c.new)
			if c.forward == same {
				c.forward = c.backward
			}
			if got := verdict(t, after, before); got != c.backward {
				t.Errorf("backward: got %q, want %q", got, c.backward)
			}
			if got := verdict(t, before, after); got != c.forward {
				t.Errorf("forward: got %q, want %q", got, c.forward)
			}
		})
	}
}

func TestScalarTypes(t *testing.T) {
	classes := []string{
		"int32 int64 uint32 uint64 bool E", "sint32 sint64", "fixed32 sfixed32", "fixed64 sfixed64", "string bytes", "float", "double",
	}
	class, schemas := map[string]int{}, map[string]*Schema{}
	for i, types := range classes {
		for name := range strings.FieldsSeq(types) {
			class[name], schemas[name] = i, mustParse(t, proto3+"enum E { A = 0; } message M { "+name+" a = 1; }")
		}
	}
	for r := range schemas {
		for w := range schemas {
			if got := verdict(t, schemas[r], schemas[w]); (got == "") != (class[r] == class[w]) {
				t.Errorf("%s reads %s: %q", r, w, got)
			}
		}
	}
}

// Each imported message uses the next one twice. Without memory of its verdicts, the check would never end.
func TestCheckIsBounded(t *testing.T) {
	chain := func(last string) *Schema {
		text := "message M { N0 n = 1; } | message N100 { " + last + " a = 1; }"
		for i := range 100 {
			text += fmt.Sprintf("message N%d { N%d a = 1; N%[2]d b = 2; }", i, i+1)
		}
		return parseWithImport(t, text)
	}
	if got := verdict(t, chain("int32"), chain("int64")); got != "" {
		t.Error(got)
	}
	if reasons, _ := chain("int32").Check(chain("string"), format.Strict); len(reasons) != format.MaxReasons {
		t.Errorf("got %d reasons", len(reasons))
	}
}
