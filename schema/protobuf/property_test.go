package protobuf

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"kserver/internal/testkit/sweep"
	"kserver/schema/format"
)

// model is a schema of the messages M, M.Nested and, in an import, Imported. Each has a place for four fields.
type model struct {
	proto2 bool
	fields [3][4]modelField
}

// modelField is absent if typ is empty. shape is a label, "map", or the name of a oneof.
type modelField struct{ shape, typ string }

func pick(r *rand.Rand, words string) string {
	list := strings.Split(words, ",")
	return list[r.IntN(len(list))]
}

func (m *model) mutate(r *rand.Rand) {
	message := r.IntN(len(m.fields))
	f := &m.fields[message][r.IntN(len(m.fields[message]))]
	switch r.IntN(12) {
	case 0:
		m.proto2 = !m.proto2
	case 1:
		f.typ = ""
	case 2, 3, 4, 5, 6:
		f.shape = pick(r, ",optional,required,repeated,map,x,x,y")
	default:
		types := "int32,uint64,bool,E,sint32,sint64,fixed32,sfixed32,fixed64,float,double,string,bytes,Imported,Imported"
		if message < 2 {
			types += ",Nested,Nested,M"
		}
		f.typ = pick(r, types)
	}
}

func (m *model) body(message int) string {
	parts := map[string]string{}
	for i, f := range m.fields[message] {
		oneof, declaration := "", f.shape+" "+f.typ
		switch {
		case f.typ == "":
			continue
		case f.shape == "x" || f.shape == "y":
			oneof, declaration = f.shape, f.typ
		case f.shape == "map":
			declaration = "map<int32, " + f.typ + ">"
		case f.shape == "" && m.proto2, f.shape == "required" && (!m.proto2 || len(f.typ) > 1 && f.typ < "a" || f.typ == "M"):
			declaration = "optional " + f.typ // a required message could contain itself
		}
		parts[oneof] += fmt.Sprintf("%s f%d = %[2]d; ", declaration, i+1)
	}
	for _, name := range []string{"x", "y"} {
		if parts[name] != "" {
			parts[""] += "oneof " + name + " { " + parts[name] + "} "
		}
	}
	return parts[""]
}

func (m *model) parse(t *testing.T) *Schema {
	syntax := proto3
	if m.proto2 {
		syntax = ""
	}
	return mustParse(t, fmt.Sprintf(`%s import "other"; message M { %s message Nested { %s } }`, syntax, m.body(0), m.body(1)),
		format.Dependency{Name: "other", Text: fmt.Sprintf("%s enum E { A = 0; B = 1; } message Imported { %s }", syntax, m.body(2))})
}

// fill sets random fields. Values are not zero, and small enough for every type of their encoding.
func fill(r *rand.Rand, m protoreflect.Message, depth int) {
	value := func(f protoreflect.FieldDescriptor, empty protoreflect.Value) protoreflect.Value {
		if f.Message() != nil {
			fill(r, empty.Message(), depth+1)
			return empty
		}
		for _, v := range []any{
			true, int32(1), int64(1), uint32(1), uint64(1), float32(1), 1.0, "é", []byte("é"), protoreflect.EnumNumber(1),
		} {
			if fmt.Sprintf("%T", v) == fmt.Sprintf("%T", empty.Interface()) {
				return protoreflect.ValueOf(v)
			}
		}
		panic(f.Kind())
	}
	for _, f := range all(m.Descriptor().Fields()) {
		switch {
		case !isRequired(f) && (depth > 2 || r.IntN(4) == 0):
		case f.IsMap():
			entries := m.Mutable(f).Map()
			entries.Set(protoreflect.ValueOfInt32(1).MapKey(), value(f.MapValue(), entries.NewValue()))
		case f.IsList():
			items := m.Mutable(f).List()
			items.Append(value(f, items.NewElement()))
		default:
			m.Set(f, value(f, m.NewField(f)))
		}
	}
}

// lost returns a field that was written and that the reader declares, but whose value it did not get.
func lost(read, written protoreflect.Message) string {
	only := func(f protoreflect.FieldDescriptor, v protoreflect.Value) protoreflect.Value {
		switch {
		case f.IsMap():
			return v.Map().Get(protoreflect.ValueOfInt32(1).MapKey())
		case f.IsList():
			return v.List().Get(0)
		}
		return v
	}
	for w, v := range written.Range {
		r := read.Descriptor().Fields().ByNumber(w.Number())
		if r == nil {
			continue
		}
		if !read.Has(r) || r.IsMap() != w.IsMap() || !only(r, read.Get(r)).IsValid() {
			return string(r.FullName())
		}
		got, want := only(r, read.Get(r)), only(w, v)
		gotMessage, isMessage := got.Interface().(protoreflect.Message)
		if wantMessage, ok := want.Interface().(protoreflect.Message); ok && isMessage {
			if name := lost(gotMessage, wantMessage); name != "" {
				return name
			}
		} else if ok || !slices.Contains([]string{"1", "true", "é", fmt.Sprint([]byte("é"))}, got.String()) {
			return string(r.FullName())
		}
	}
	return ""
}

func TestCompatibleReaderReadsWritersData(t *testing.T) {
	seeds, accepted, refused := sweep.Pick(200, 1000), 0, 0
	for seed := range uint64(seeds) {
		r := rand.New(rand.NewPCG(seed, 0))
		var before model
		for range 60 {
			before.mutate(r)
		}
		after := before
		for range 1 + r.IntN(3) {
			after.mutate(r)
		}
		a, b := before.parse(t), after.parse(t)
		for _, pair := range [][2]*Schema{{a, b}, {b, a}} {
			if verdict(t, pair[0], pair[1]) != "" {
				refused++
				continue
			}
			accepted++
			for range 5 {
				if err := transfer(r, pair[0], pair[1]); err != nil {
					t.Fatalf("seed %d: %v\nreader:\n%s\nwriter:\n%s", seed, err, pair[0].Text(), pair[1].Text())
				}
			}
		}
	}
	if min(accepted, refused) < seeds*2/5 {
		t.Errorf("%d pairs were accepted and %d refused: the generator is one-sided", accepted, refused)
	}
}

// transfer has the reader decode a random record of the writer. It also passes the record through JSON.
func transfer(r *rand.Rand, reader, writer *Schema) error {
	written, read := dynamicpb.NewMessage(writer.file.Messages().Get(0)), dynamicpb.NewMessage(reader.file.Messages().Get(0))
	fill(r, written, 0)
	payload, err := proto.MarshalOptions{Deterministic: true}.MarshalAppend(protowire.AppendVarint(nil, 0), written)
	if err != nil {
		return err
	}
	if err := proto.Unmarshal(payload[1:], read); err != nil {
		return err
	}
	if name := lost(read, written); name != "" {
		return fmt.Errorf("the reader has lost %s of %v", name, written)
	}
	text, err := writer.ToJSON(payload, 1<<20)
	if err != nil {
		return err
	}
	if _, err := writer.ToJSON(payload, len(text)); err != nil {
		return fmt.Errorf("%s does not fit its own size: %w", text, err)
	}
	if again, err := writer.FromJSON(text, ""); err != nil || !bytes.Equal(again, payload) {
		return fmt.Errorf("%s is encoded as %x, not %x: %v", text, again, payload, err)
	}
	return nil
}
