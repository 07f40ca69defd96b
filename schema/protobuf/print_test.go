package protobuf

import (
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/structpb"

	"kserver/schema/format"
)

const proto3 = `syntax = "proto3"; `

func mustParse(t testing.TB, text string, dependencies ...format.Dependency) *Schema {
	t.Helper()
	s, err := Parse(text, dependencies)
	if err != nil {
		t.Fatalf("%v in:\n%.2000s", err, text)
	}
	return s.(*Schema)
}

func encode(t testing.TB, file *descriptorpb.FileDescriptorProto) string {
	t.Helper()
	b, err := proto.Marshal(file)
	if err != nil {
		t.Fatal(err)
	}
	return base64.StdEncoding.EncodeToString(b)
}

// indexesOf lists the declared messages of a file with their indexes.
func indexesOf(s scope) (list []string) {
	for _, m := range declaredMessages(s) {
		list = append(append(list, fmt.Sprint(m.FullName(), appendIndexes(nil, m))), indexesOf(m)...)
	}
	return list
}

// checkStable checks that the printed forms of text are stable, and mean what text means.
func checkStable(t *testing.T, text string, s *Schema) {
	t.Helper()
	if again := mustParse(t, s.Text()); again.Text() != s.Text() {
		t.Errorf("Text changed from\n%s\nto\n%s", s.Text(), again.Text())
	}
	normal := mustParse(t, s.Normalized())
	if normal.Normalized() != s.Normalized() {
		t.Errorf("Normalized changed from\n%s\nto\n%s", s.Normalized(), normal.Normalized())
	}
	original, err := parseOnce(text, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, printed := range []*Schema{s, normal} {
		if got, want := indexesOf(printed.file), indexesOf(original.file); !slices.Equal(got, want) {
			t.Errorf("the message indexes changed from %v to %v", want, got)
		}
		if reasons, err := printed.Check(original, format.Strict); len(reasons) > 0 || err != nil {
			t.Errorf("the printed schema cannot read the original: %v, %v", reasons, err)
		}
	}
}

func TestPrint(t *testing.T) {
	datadriven.RunTest(t, "testdata/print.txt", func(t *testing.T, d *datadriven.TestData) string {
		parsed, err := Parse(d.Input, nil)
		if err != nil {
			return "error: " + err.Error()
		}
		s := parsed.(*Schema)
		checkStable(t, d.Input, s)
		if got := mustParse(t, s.Serialized()).Text(); (got == s.Counted().Text()) == d.HasArg("undefined-options") {
			t.Errorf("the descriptor gives\n%s", got)
		}
		text := s.Text()
		if d.HasArg("normalized") {
			text = s.Normalized()
		}
		return regexp.MustCompile(`(?m) +$`).ReplaceAllString(text, "")
	})
}

func scriptInputs(t testing.TB) (inputs []string) {
	script, err := os.ReadFile("testdata/print.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, match := range regexp.MustCompile(`(?s)\nprint[^\n]*\n(.*?)\n----`).FindAllStringSubmatch(string(script), -1) {
		inputs = append(inputs, match[1])
	}
	return inputs
}

// checkInput checks what must hold for any input, and reports whether it is a schema.
func checkInput(t *testing.T, input []byte, isDescriptor bool) bool {
	text := string(input)
	if isDescriptor {
		text = base64.StdEncoding.EncodeToString(input)
	}
	s, err := Parse(text, nil)
	switch {
	case err == nil && isDescriptor:
		checkStable(t, s.Text(), s.(*Schema))
	case err == nil:
		checkStable(t, text, s.(*Schema))
	case !isDescriptor && strings.Contains(err.Error(), "as .proto text"):
		t.Errorf("valid text was printed wrongly: %v in %s", err, strings.Join(strings.Fields(text), " "))
	}
	return err == nil
}

func FuzzPrint(f *testing.F) {
	for _, text := range scriptInputs(f) {
		f.Add([]byte(text), false)
		if s, err := Parse(text, nil); err == nil {
			descriptor, _ := base64.StdEncoding.DecodeString(s.(*Schema).Serialized())
			f.Add(descriptor, true)
		}
	}
	f.Fuzz(func(t *testing.T, input []byte, isDescriptor bool) { checkInput(t, input, isDescriptor) })
}

// The descriptors of protoc, which use most of the language, survive being printed.
func TestDescriptorsOfProtoc(t *testing.T) {
	for _, file := range []protoreflect.FileDescriptor{
		descriptorpb.File_google_protobuf_descriptor_proto, structpb.File_google_protobuf_struct_proto,
	} {
		want := protodesc.ToFileDescriptorProto(file)
		got := protodesc.ToFileDescriptorProto(mustParse(t, encode(t, want)).file)
		if got.Name = want.Name; !proto.Equal(got, want) {
			t.Errorf("%s has changed", file.Path())
		}
	}
}

func TestSpellingsOfADescriptor(t *testing.T) {
	common := mustParse(t, proto3+`package common; import "google/protobuf/descriptor.proto";
		message Id {} extend google.protobuf.FieldOptions { string unit = 5000; }`)
	want := mustParse(t, proto3+`package shop; import "common.proto";
		message Order { common.Id order_id = 1; map<string, Order> parts = 2; optional int32 net_weight = 3 [(common.unit) = "g"]; }`,
		format.Dependency{Name: "common.proto", Text: common.Text()})
	for name, respell := range map[string]func(*descriptorpb.FieldDescriptorProto){
		"as it is":     func(*descriptorpb.FieldDescriptorProto) {},
		"no json_name": func(f *descriptorpb.FieldDescriptorProto) { f.JsonName = nil },
		"relative names without a type": func(f *descriptorpb.FieldDescriptorProto) {
			if f.TypeName != nil {
				f.Type, f.TypeName = nil, new(strings.TrimPrefix(f.GetTypeName()[1:], "shop.Order."))
			}
		},
	} {
		file := protodesc.ToFileDescriptorProto(want.file)
		file.Name = new("some/where.proto")
		for _, f := range file.MessageType[0].Field {
			respell(f)
		}
		got := mustParse(t, encode(t, file), format.Dependency{Name: "common.proto", Text: common.Serialized()})
		if got.Text() != want.Text() {
			t.Errorf("%s: got\n%s\nwant\n%s", name, got.Text(), want.Text())
		}
	}
}

func TestOutline(t *testing.T) {
	a := mustParse(t, proto3+`message M { message N {} map<string, N> m = 1; }`)
	b := mustParse(t, proto3+`message M { map<string, N> m = 1; message N {} }`)
	if a.Normalized() == b.Normalized() || a.Outline() != b.Outline() {
		t.Errorf("only the outlines should be equal:\n%s\n%s\n%s\n%s", a.Normalized(), b.Normalized(), a.Outline(), b.Outline())
	}
	a, b = mustParse(t, proto3+`message M { bool a = 1; bool b = 2; }`), mustParse(t, proto3+`message M { bool b = 2; bool a = 1; }`)
	if a.Normalized() != b.Normalized() || a.Outline() == b.Outline() {
		t.Error("only normalizing should ignore the order of fields")
	}
}

func TestDescriptorCannotInjectText(t *testing.T) {
	const evil = "x\"; } message Evil {} message Y { //\n"
	type file = descriptorpb.FileDescriptorProto
	field := func(f *file) *descriptorpb.FieldDescriptorProto { return f.MessageType[0].Field[0] }
	option := func(o *descriptorpb.UninterpretedOption, name string) func(*file) {
		o.Name = []*descriptorpb.UninterpretedOption_NamePart{{NamePart: &name, IsExtension: new(true)}}
		return func(f *file) { f.Options = &descriptorpb.FileOptions{UninterpretedOption: []uninterpreted{o}} }
	}
	base := mustParse(t, `message M { optional string s = 1; oneof o { E e = 2; } } enum E { A = 0; } service S { rpc R(M) returns (M); }`)
	for name, c := range map[string]struct {
		change  func(*file)
		refused bool
	}{
		"package":       {func(f *file) { f.Package = new("p; message Evil {} //") }, true},
		"syntax":        {func(f *file) { f.Syntax = new(evil) }, true},
		"import":        {func(f *file) { f.Dependency = []string{evil} }, true},
		"public import": {func(f *file) { f.PublicDependency = []int32{3} }, true},
		"field":         {func(f *file) { field(f).Name = new("a = 9; optional string b") }, true},
		"oneof":         {func(f *file) { f.MessageType[0].OneofDecl[0].Name = new("a { bool evil = 9; } oneof b") }, true},
		"oneof index":   {func(f *file) { field(f).OneofIndex = new(int32(7)) }, true},
		"enum value":    {func(f *file) { f.EnumType[0].Value[0].Name = new("EVIL = 1; B") }, true},
		"service":       {func(f *file) { f.Service[0].Name = new("A {} service Evil") }, true},
		"method":        {func(f *file) { f.Service[0].Method[0].Name = new("A(M) returns (M); rpc B") }, true},
		"reserved name": {func(f *file) { f.MessageType[0].ReservedName = []string{evil} }, true},
		"enum default":  {func(f *file) { f.MessageType[0].Field[1].DefaultValue = new("A, deprecated = true") }, true},
		"option value":  {option(&descriptorpb.UninterpretedOption{IdentifierValue: new("a; option (evil) = b")}, "x"), true},
		"option name":   {option(&descriptorpb.UninterpretedOption{IdentifierValue: new("a")}, "evil) = 1; option (x"), true},
		"default":       {func(f *file) { field(f).DefaultValue = new(evil) }, false},
		"json_name":     {func(f *file) { field(f).JsonName = new(evil) }, false},
		"string option": {func(f *file) { f.Options = &descriptorpb.FileOptions{GoPackage: new(evil)} }, false},
	} {
		f := protodesc.ToFileDescriptorProto(base.file)
		c.change(f)
		s, err := Parse(encode(t, f), nil)
		if (err != nil) != c.refused {
			t.Errorf("%s: the error is %v", name, err)
		} else if err == nil && !proto.Equal(protodesc.ToFileDescriptorProto(s.(*Schema).file), f) {
			t.Errorf("%s: the text means something else:\n%s", name, s.Text())
		}
	}
}

// Random bytes are rarely a schema. Tokens that are swapped between the cases often are.
func TestPrintShuffledSchemas(t *testing.T) {
	var cases [][]string
	for _, text := range scriptInputs(t) {
		cases = append(cases, regexp.MustCompile(`//.*|"(\\.|[^"])*"|'[^']*'|[\w.]+|\S`).FindAllString(text, -1))
	}
	valid := 0
	for seed := range uint64(1500) {
		r := rand.New(rand.NewPCG(seed, 0))
		tokens := slices.Clone(cases[r.IntN(len(cases))])
		i, j := r.IntN(len(tokens)), r.IntN(len(tokens))
		if r.IntN(2) == 0 { // rename
			old, name := tokens[i], pick(r, tokens[j]+",map,group,stream,option,key,value,google,inf,max,to,true,_,M,-0.0,1e400,0")
			for k := range tokens {
				if tokens[k] == old {
					tokens[k] = name
				}
			}
		} else { // move a statement
			statements := strings.SplitAfter(strings.Join(tokens, "\n"), ";")
			i, j = i%len(statements), j%len(statements)
			statements[i], statements[j] = statements[j], statements[i]
			tokens = statements
		}
		if checkInput(t, []byte(strings.Join(tokens, "\n")), false) {
			valid++
		}
	}
	if valid < 75 {
		t.Errorf("only %d schemas were valid", valid)
	}
}
