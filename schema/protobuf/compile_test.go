package protobuf

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/descriptorpb"

	"kserver/schema/format"
)

// repeat joins n copies of pattern, in which # is the number of the copy, from 20,001 on: those are valid field numbers.
func repeat(n int, pattern string) string {
	var b strings.Builder
	for i := range n {
		b.WriteString(strings.ReplaceAll(pattern, "#", fmt.Sprint(20_001+i)))
	}
	return b.String()
}

func TestBuiltinImports(t *testing.T) {
	text := proto3 + `import "google/protobuf/descriptor.proto";`
	for _, match := range regexp.MustCompile(`(?m)^-- (.*)`).FindAllStringSubmatch(builtins, -1) {
		text += fmt.Sprintf("import %q;", match[1])
	}
	mustParse(t, text+`message M { google.type.Date d = 1; confluent.type.Decimal n = 2 [(confluent.field_meta).doc = "x"]; }`)
	mustParse(t, proto3+`import "confluent/types/decimal.proto"; message M { confluent.type.Decimal n = 1; }`)
}

func TestReferenceReplacesBuiltin(t *testing.T) {
	mustParse(t, proto3+`import "google/type/date.proto"; import "confluent/meta.proto"; message M { google.type.Newer n = 1; }`,
		format.Dependency{Name: "google/type/date.proto", Text: proto3 + `package google.type; message Newer {}`},
		format.Dependency{Name: "google/protobuf/descriptor.proto", Text: `package google.protobuf;`})
}

func TestImportErrors(t *testing.T) {
	onDisk := filepath.Join(t.TempDir(), "real.proto")
	if err := os.WriteFile(onDisk, []byte(proto3), 0o600); err != nil {
		t.Fatal(err)
	}
	dependencies := []format.Dependency{
		{Name: "a", Text: `import "b";`}, {Name: "b", Text: `import "a";`}, {Name: "broken", Text: "\nmessage {"},
	}
	for path, want := range map[string]string{
		onDisk: "is not built in", "a": `"a" imports itself`, rootPath: "imports itself", "broken": `import "broken": line 2`,
	} {
		if _, err := Parse(fmt.Sprintf("import %q;", path), dependencies); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", path, err, want)
		}
	}
}

func TestNames(t *testing.T) {
	leaf := proto3 + `package p; enum E { Z = 0; } message A { map<string, A> m = 1; message In {} } message B {}`
	want := []string{"p.A", "p.A.In", "p.B"}
	for _, text := range []string{leaf, proto3 + `import public "leaf";`} {
		if got := mustParse(t, text, format.Dependency{Name: "leaf", Text: leaf}).Names(); !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}

func TestTooComplex(t *testing.T) {
	// Each file imports the two before it, so the paths of public imports multiply.
	diamonds := []format.Dependency{{Name: "0", Text: proto3}, {Name: "1", Text: proto3}}
	for i := 2; i < 100; i++ {
		text := fmt.Sprintf(`import public "%d"; import public "%d";`, i-1, i-2)
		diamonds = append(diamonds, format.Dependency{Name: fmt.Sprint(i), Text: text})
	}
	for name, text := range map[string]string{
		"nested messages":  repeat(50_000, "message M {"),
		"nested option":    `option (x) = {` + repeat(100_000, `s: "}" /* } */ a <`)[:900_000],
		"option name":      `option (x)` + repeat(10_000, ".a") + " = 1;",
		"long name":        "message " + repeat(100_000, "Name") + "{" + repeat(1000, "optional bool f# = #;") + "}",
		"many options":     repeat(40_000, "option (x) = 1;"),
		"shared options":   "message M { extensions " + repeat(5000, "#,") + "1 [" + repeat(5000, "(x) = 1,") + "(x) = 1]; }",
		"long names":       "message " + repeat(250, "Name") + "{" + repeat(20_000, "optional bool f# = #;") + "}",
		"option messages":  `option (x) = {` + repeat(60_000, "a{}") + `};`,
		"implied messages": "message M {" + repeat(4000, "optional bool f# = # [(x)"+repeat(30, ".a")+" = 1];") + "}",
		"reserved names":   "message M { reserved " + repeat(20_000, `"a#",`) + `"b"; }`,
		"extension ranges": "message M { extensions " + repeat(4000, "#,") + "1000000 to max; } extend M {" +
			repeat(4000, "optional bool e# = 10#;") + "}",
		"many maps":      "message M {" + repeat(10_000, "map<bool, bool> f# = #;") + "}",
		"long text":      "package " + repeat(100, "name") + "; message M { reserved " + repeat(60_000, "#,") + "1; }",
		"public imports": `import "99"; message M { optional Missing m = 1; }`,
	} {
		if _, err := Parse(text, diamonds); !errors.Is(err, format.ErrTooComplex) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestPrepare(t *testing.T) {
	long := strings.Repeat("a", longLineBytes)
	for text, want := range map[string]string{
		"a /* \"\n{ */ b // '\nc": "a     \n     b     \nc",
		`"// \" /*" '/*' /*/ a`:   `"// \" /*" '/*' /*/ a`,
		long + "a  b":             long + "a \n b",
		long + "/**/b":            long + "    \nb",
		long + "{}b":              long + "{\n}b",
		long + `";";a;`:           long + "\";\";\na;",
	} {
		if got, err := prepare(text); string(got) != want || err != nil {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
}

func TestDeepDescriptor(t *testing.T) {
	for _, depth := range []int{40, 5000} {
		m := &descriptorpb.DescriptorProto{Name: new("M")}
		for range depth {
			m = &descriptorpb.DescriptorProto{Name: new("M"), NestedType: []*descriptorpb.DescriptorProto{m}}
		}
		_, err := Parse(encode(t, &descriptorpb.FileDescriptorProto{MessageType: []*descriptorpb.DescriptorProto{m}}), nil)
		if err == nil || !strings.Contains(err.Error(), "depth") {
			t.Errorf("depth %d: got %v", depth, err)
		}
	}
}

// The descriptor has a copy of the value for each range, so the schema must be refused before that is encoded.
func TestOptionOfManyExtensionRanges(t *testing.T) {
	_, err := Parse("message M { extensions "+repeat(500, "#,")+`1 [(x) = "`+repeat(100_000, "a")+`"]; }`, nil)
	if !errors.Is(err, format.ErrTooComplex) || !strings.Contains(err.Error(), "full names and options") {
		t.Errorf("got %v", err)
	}
}

func TestDeepOptionInDescriptor(t *testing.T) {
	option := &descriptorpb.UninterpretedOption{
		Name:           []*descriptorpb.UninterpretedOption_NamePart{{NamePart: new("x"), IsExtension: new(true)}},
		AggregateValue: new(repeat(1000, "a{") + repeat(1000, "}")),
	}
	file := &descriptorpb.FileDescriptorProto{
		Dependency: []string{"x"}, Options: &descriptorpb.FileOptions{UninterpretedOption: []uninterpreted{option}},
	}
	const x = `import "google/protobuf/descriptor.proto"; message M { optional M a = 1; }
		extend google.protobuf.FileOptions { optional M x = 5000; }`
	_, err := Parse(encode(t, file), []format.Dependency{{Name: "x", Text: x}})
	if !errors.Is(err, format.ErrTooComplex) || !strings.Contains(err.Error(), "uninterpreted option") {
		t.Errorf("got %v", err)
	}
}

func TestMemoryBytesCountsFullNames(t *testing.T) {
	s := mustParse(t, "message "+repeat(250, "Name")+"{"+repeat(100, "optional bool f# = #;")+"}")
	if got := s.MemoryBytes(); got < 100*1000 {
		t.Errorf("100 names of 1000 bytes take only %d bytes", got)
	}
}

func TestLargeSchema(t *testing.T) {
	s := mustParse(t, proto3+`package a.b.c; import "google/protobuf/timestamp.proto";`+
		repeat(1000, `message M# { google.protobuf.Timestamp t = 1 [deprecated = true]; map<string, M#> m = 2; }`)+
		"message Wide {"+repeat(3000, "optional M20001 f# = #;")+"}")
	if reasons, err := s.Check(s, format.Strict); len(reasons) > 0 || err != nil {
		t.Error(reasons, err)
	}
}

func TestClashOfCustomJSONNamesIsOnlyRefusedInNewSchema(t *testing.T) {
	for _, fields := range []string{
		`int32 a_b = 1; int32 aB = 2 [json_name = "aB"];`, `int32 a_b = 1 [json_name = "x"]; int32 aB = 2 [json_name = "x"];`,
	} {
		text := proto3 + "message M {" + fields + "}"
		s := mustParse(t, text)
		err := s.Validate()
		if err == nil || !strings.HasPrefix(err.Error(), "line 1,") || !strings.Contains(err.Error(), "conflicts with") {
			t.Errorf("%s: got %v", fields, err)
		}
		if payload, err := s.FromJSON([]byte(`{"a_b":1,"aB":2}`), ""); string(payload) != "\x00\x08\x01\x10\x02" {
			t.Errorf("%s: got %q, %v", fields, payload, err)
		}
		if err := mustParse(t, `import "stored";`, format.Dependency{Name: "stored", Text: text}).Validate(); err != nil {
			t.Errorf("%s in an import: %v", fields, err)
		}
	}
}
