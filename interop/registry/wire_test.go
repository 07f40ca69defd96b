package registry

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/bufbuild/protocompile"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"

	"kserver/interop/broker"
	"kserver/interop/tools"
)

// generate returns the body of a message, or of a file for depth 0, as people write it and as Java's serializer sends it.
func generate(r *rand.Rand, depth int) (text, java string) {
	for _, n := range r.Perm(1 + r.IntN(7-2*depth)) {
		n++
		var declaration string
		switch kind := r.IntN(7); {
		case depth == 0 || kind < 3 && depth < 3:
			inner, innerJava := generate(r, depth+1)
			text, java = text+fmt.Sprintf("message M%d { %s} ", n, inner), java+fmt.Sprintf("message M%d { %s} ", n, innerJava)
		case kind < 5:
			text += fmt.Sprintf("map<string, bool> f%d = %[1]d; ", n)
			java += fmt.Sprintf("repeated F%dEntry f%[1]d = %[1]d; message F%[1]dEntry { option map_entry = true; "+
				"optional string key = 1; optional bool value = 2; } ", n)
		case kind == 5:
			declaration = fmt.Sprintf("optional double f%d = %[1]d [default = %de%d]; ", n, r.IntN(19)-9, r.IntN(60)-20)
		default:
			declaration = fmt.Sprintf("enum E%d { V%[1]d = 0; } oneof o%[1]d { E%[1]d f%[1]d = %[1]d; } ", n)
		}
		text, java = text+declaration, java+declaration
	}
	return text, java
}

// unusual holds schemas that Wire must be able to parse after the registry has printed them.
var unusual = []string{
	`syntax = "proto3"; package shop-db.2024_sales; message V { .shop-db.2024_sales.V line_1 = 1; A line1 = 2; }
	 enum A { NONE = 0; } enum B { NONE = 0; }`,
	`option (a) = { low: -1, high: 1e+9, list: [-1.5, -inf] in { s: "x" } }; option (b).c = 1e30; message M {}`,
	`import "google/protobuf/descriptor.proto";
	 message R { repeated float f = 1; map<string, sint32> m = 2; optional R r = 3; optional bytes b = 4; extensions 9 to max; }
	 extend R { optional uint32 u = 9; } extend google.protobuf.FieldOptions { optional R r = 5000; optional float f = 5001; }
	 message M { optional float a = 1 [default = 1000000, (f) = -3e38, (r) = { f: [1e6, nan, -inf] m { key: "k" value: -1 } r {} [u]: 7 }];
	   optional string s = 2 [default = "\"\\\n\001é", json_name = "t", (r).b = "\377"]; optional group G = 3 {} reserved 5 to max; }
	 enum E { reserved -5 to -2, 9 to max; reserved "X"; option allow_alias = true; A = -1; B = -1 [deprecated = true]; }
	 service S { rpc Call(stream M) returns (stream R) { option deprecated = true; } }`,
}

// compile parses a text with the library that Confluent's Go client uses.
func compile(text string) *descriptorpb.FileDescriptorProto {
	sources := &protocompile.SourceResolver{Accessor: protocompile.SourceAccessorFromMap(map[string]string{"a.proto": text})}
	return protodesc.ToFileDescriptorProto(must((&protocompile.Compiler{Resolver: sources}).Compile(context.Background(), "a.proto"))[0])
}

// listMessages lists the messages that a record can have, in the format of WireReader.
func listMessages(messages []*descriptorpb.DescriptorProto, indexes, scope string) (list []string) {
	for i, m := range messages {
		if !m.GetOptions().GetMapEntry() {
			list = append(list, fmt.Sprint(indexes, i, "=", scope, m.GetName()))
			list = append(list, listMessages(m.NestedType, fmt.Sprint(indexes, i, ","), scope+m.GetName()+".")...)
		}
	}
	return list
}

type protobufSchema struct {
	ID     int    `json:"id,omitempty"`
	Type   string `json:"schemaType"`
	Schema string `json:"schema"`
}

// exchangeSchema posts a schema, or gets one if text is empty.
func exchangeSchema(t *testing.T, url, text string) (answer protobufSchema) {
	request := must(http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil))
	if text != "" {
		body := bytes.NewReader(must(json.Marshal(protobufSchema{Type: "PROTOBUF", Schema: text})))
		request = must(http.NewRequestWithContext(t.Context(), http.MethodPost, url, body))
	}
	response := must(http.DefaultClient.Do(request))
	defer response.Body.Close()
	if err := json.NewDecoder(response.Body).Decode(&answer); err != nil || response.StatusCode != http.StatusOK {
		t.Errorf("%s: %s, %v for\n%s", url, response.Status, err, text)
	}
	return answer
}

// TestWireReadsWhatIsServed registers generated files in the forms that clients send. The parsers of Confluent's Java and Go
// clients, and the descriptor that Python's gets, must have each message at the indexes that its writer uses.
func TestWireReadsWhatIsServed(t *testing.T) {
	t.Parallel()
	node := startNodes(t, 1, broker.Spec{Settings: map[string]string{}})[0]
	java, err := tools.LocateWire()
	if errors.Is(err, tools.ErrUnavailable) && os.Getenv("INTEROP_REQUIRE_ALL") == "" {
		t.Skip(err)
	}
	must(0, err)
	var texts []string
	var wanted [][]string
	check := func(reader, text string, got, want []string) {
		if i := slices.IndexFunc(want, func(m string) bool { return !slices.Contains(got, m) }); i >= 0 {
			t.Fatalf("%s does not find %s, but %s in\n%s", reader, want[i], got, text)
		}
	}
	byID := func(id int) string { return fmt.Sprint(node.RegistryURL(), "/schemas/ids/", id) }
	register := func(text string, normalize bool) int {
		return exchangeSchema(t, fmt.Sprint(node.RegistryURL(), "/subjects/s", len(texts), "/versions?countsMaps=true&normalize=", normalize), text).ID
	}
	for seed := range uint64(100) {
		text, fromJava := generate(rand.New(rand.NewPCG(seed, 0)), 0)
		file, ids := compile(text), []int{}
		want := listMessages(file.MessageType, "", "")
		for _, form := range []string{text, fromJava, base64.StdEncoding.EncodeToString(must(proto.Marshal(file)))} {
			ids = append(ids, register(form, seed%2 == 0))
		}
		if len(slices.Compact(ids)) != 1 {
			t.Fatalf("seed %d: the forms of one schema have the ids %v", seed, ids)
		}
		served := exchangeSchema(t, byID(ids[0]), "").Schema
		check("Go", served, listMessages(compile(served).MessageType, "", ""), want)
		serialized := exchangeSchema(t, byID(ids[0])+"?format=serialized", "").Schema
		must(0, proto.Unmarshal(must(base64.StdEncoding.DecodeString(serialized)), file))
		check("Python", served, listMessages(file.MessageType, "", ""), want)
		texts, wanted = append(texts, served), append(wanted, want)
	}
	for _, text := range unusual {
		texts, wanted = append(texts, exchangeSchema(t, byID(register(text, false)), "").Schema), append(wanted, nil)
	}

	path := filepath.Join(t.TempDir(), "m.proto")
	must(0, os.WriteFile(path, []byte(`message M { map<string, string> tags = 1; message Line {} message Note {} }`), 0o600))
	produce := exec.CommandContext(t.Context(), os.Getenv("KSERVER_BINARY"), "produce", "lines", "--schema", path, "--message", "M.Line",
		"--value", "{}", "--bootstrap-server", node.Addr(), "--registry", node.RegistryURL())
	if out, err := produce.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	value := newClient(t, []*broker.Broker{node}, kgo.ConsumeTopics("lines")).PollFetches(testContext(t)).Records()[0].Value
	texts = append(texts, exchangeSchema(t, byID(int(value[3])<<8|int(value[4])), "").Schema)
	wanted = append(wanted, []string{fmt.Sprintf("%d,%d=M.Line", value[6]/2, value[7]/2)}) // zigzag varints after their count

	var input strings.Builder
	for _, text := range texts {
		fmt.Fprintln(&input, base64.StdEncoding.EncodeToString([]byte(text)))
	}
	lines := strings.Split(must(java.Run(t.Context(), input.String(), "WireReader")), "\n")
	for i, text := range texts {
		if strings.HasPrefix(lines[i], "error") {
			t.Errorf("Wire: %s in\n%s", lines[i], text)
		} else {
			check("Wire", text, strings.Fields(lines[i]), wanted[i])
		}
	}
}
