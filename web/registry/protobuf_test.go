package registry

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"kserver/schema/catalog"
)

const (
	proto3     = `syntax = "proto3"; `
	isProtobuf = `"schemaType":"PROTOBUF"`

	// javaOrder is a message with a map as Confluent's Java serializer sends it. Line has the indexes [0, 1].
	javaOrder = proto3 + `message M { repeated .M.TagsEntry tags = 1;
		message TagsEntry { option map_entry = true; string key = 1; string value = 2; } message Line {} message Note {} }`
	// storedOrder and storedLimit are texts that 593aa49 has stored.
	storedOrder = "syntax = \"proto3\";\n\nmessage M {\n  map<string, string> tags = 1;\n  \n  message Line {}\n  message Note {}\n}\n"
	storedLimit = "syntax = \"proto2\";\n\nmessage M {\n  optional double limit = 1 [default = 1e+06];\n" +
		"  optional string s = 2 [default = \"1e+06\"];\n}\n"
)

// The values of SCHEMA records, with the subject, the version, the id and the text.
const (
	ourValue      = `{"subject":%q,"version":%d,"id":%d,"schemaType":"PROTOBUF","schema":%q,"deleted":false}`
	karapaceValue = `{"subject":%q,"version":%d,"id":%d,"schema":%q,"deleted":false,"schemaType":"PROTOBUF"}`
)

// stored appends a version to the log, as another program would.
func (f fixture) stored(value, subject string, version, id int, text string) {
	f.log.Add(catalog.Record{
		Key:   fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":%d,"magic":1}`, subject, version),
		Value: fmt.Appendf(nil, value, subject, version, id, text),
	})
}

func (f fixture) schema(request, body string) (b schemaBody) {
	f.t.Helper()
	if err := json.Unmarshal([]byte(f.ok(request, body)), &b); err != nil {
		f.t.Fatal(err)
	}
	return b
}

// finds checks the id that a lookup and a registration give for a Protobuf schema.
func (f fixture) finds(subject, text string, id int32) {
	f.t.Helper()
	for _, request := range []string{"POST /subjects/" + subject, "POST /subjects/" + subject + "/versions"} {
		if got := f.schema(request, posting(text, isProtobuf)).ID; got != id {
			f.t.Errorf("%s: id %d, want %d", request, got, id)
		}
	}
}

// secondNested returns the message that Java's deserializer reads for the indexes [0, 1], if no nested one has others.
func secondNested(text string) string { return strings.Fields(strings.Split(text, "message ")[3])[0] }

func TestProtobufIndexesOfJava(t *testing.T) {
	f := newFixture(t)
	registered := f.schema("POST /subjects/a/versions?normalize=true", posting(javaOrder, isProtobuf))
	served := f.schema("GET /schemas/ids/1", "").Schema
	if secondNested(served) != "Line" || registered.Schema != served {
		t.Errorf("the serializer gets\n%s\nand the deserializer\n%s", registered.Schema, served)
	}
	f.finds("a", javaOrder, 1)
	f.finds("a", storedOrder, 1)
	f.finds("a", f.schema("GET /schemas/ids/1?format=serialized", "").Schema, 1)

	// Here Line has the indexes [0, 0].
	other := proto3 + `message M { message Line {} message Note {} map<string, string> tags = 1; }`
	f.fails("POST /subjects/a", posting(other, isProtobuf), 40403)
}

// Confluent's Go client and Maven plugin print nested messages last, wherever the file had them.
func TestProtobufTextThatDoesNotTellItsOrder(t *testing.T) {
	f := newFixture(t)
	f.ok("POST /subjects/a/versions", posting(storedOrder, isProtobuf))
	if served := f.schema("GET /schemas/ids/1", "").Schema; served != storedOrder {
		t.Errorf("the text has become\n%s", served)
	}
	f.contains("POST /subjects/a", posting(proto3+`message M { message Line {} message Note {} map<string, string> tags = 1; }`, isProtobuf), `"id":1,`)
	f.finds("a", f.schema("GET /schemas/ids/1?format=serialized", "").Schema, 1)

	f.ok("POST /subjects/b/versions", posting(storedOrder, isProtobuf))
	descriptor := posting(f.schema("GET /schemas/ids/1?format=serialized", "").Schema, isProtobuf)
	fromPython := httptest.NewRequest(http.MethodPost, "/subjects/b/versions", strings.NewReader(descriptor))
	fromPython.Header.Set("User-Agent", "python-httpx/0.28")
	f.serve(fromPython)
	if text := f.schema("GET /subjects/b/versions/latest", "").Schema; secondNested(text) != "Line" {
		t.Errorf("Python's descriptor has become\n%s", text)
	}
	f.contains("POST /subjects/b", posting(javaOrder, isProtobuf), `"version":2,`)
	f.contains("POST /subjects/b?normalize=true", posting(javaOrder, isProtobuf), `"version":1,`)

	f.fails("POST /subjects/a?countsMaps=true", posting(storedOrder, isProtobuf), 40403)
	if counted := f.schema("POST /subjects/a/versions?countsMaps=true", posting(storedOrder, isProtobuf)); secondNested(counted.Schema) != "Line" {
		t.Errorf("a command's file has become\n%s", counted.Schema)
	}

	f.stored(ourValue, "transitive", 1, 8, proto3+"message M { int32 tags = 1; }")
	f.stored(ourValue, "transitive", 2, 1, storedOrder)
	f.ok("PUT /config/transitive", `{"compatibility":"BACKWARD_TRANSITIVE"}`)
	f.finds("transitive", javaOrder, 1)
}

func TestProtobufStoredByEarlierRelease(t *testing.T) {
	f := newFixture(t)
	f.stored(ourValue, "latest", 1, 1, storedOrder)
	f.stored(ourValue, "superseded", 1, 1, storedOrder)
	f.stored(ourValue, "superseded", 2, 2, storedOrder+"message Added {}\n")
	f.stored(ourValue, "imported", 1, 1, storedOrder)
	f.stored(ourValue, "deleted", 1, 1, storedOrder)
	f.stored(ourValue, "limit", 1, 3, storedLimit)
	f.ok("POST /subjects/importer/versions",
		posting(`import "m";`, isProtobuf, `"references":[{"name":"m","subject":"imported","version":1}]`))
	before := f.schema("GET /schemas/ids/1", "")

	f.finds("superseded", javaOrder, 1)
	f.finds("imported", javaOrder, 1)
	f.finds("latest", storedOrder, 1)
	f.contains("POST /subjects/latest", posting(javaOrder, isProtobuf), `"id":1,`)
	f.ok("DELETE /subjects/deleted", "")
	for _, subject := range []string{"latest", "deleted"} {
		f.contains("POST /subjects/"+subject+"/versions", posting(javaOrder, isProtobuf), `"version":2,"id":5,`)
		f.finds(subject, javaOrder, 5)
	}
	if text := f.schema("GET /schemas/ids/5", "").Schema; secondNested(text) != "Line" {
		t.Errorf("the new version is\n%s", text)
	}
	if after := f.schema("GET /schemas/guids/"+before.GUID, ""); after.Schema != storedOrder || after.ID != 1 {
		t.Errorf("the old version is %+v", after)
	}

	readable := strings.Replace(storedLimit, "1e+06", "1e06", 1)
	for _, path := range []string{"/schemas/ids/3", "/subjects/limit/versions/1"} {
		if got := f.schema("GET "+path, "").Schema; got != readable {
			t.Errorf("%s is\n%s", path, got)
		}
	}
	f.finds("limit", readable, 3)
	f.finds("limit", strings.Replace(storedLimit, "1e+06", "1000000", 1), 3)
}

// Each line of the file has a descriptor of Python's, and the text that Karapace's code has made of it.
func TestProtobufStoredByKarapace(t *testing.T) {
	file, err := os.ReadFile("testdata/karapace.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	var cases []struct{ descriptor, text string }
	for line := range strings.Lines(string(file)) {
		var pair [2]string
		if err := json.Unmarshal([]byte(line), &pair); err != nil {
			t.Fatal(err)
		}
		cases = append(cases, struct{ descriptor, text string }{pair[0], pair[1]})
	}
	for i, c := range cases {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			f := newFixture(t)
			f.stored(karapaceValue, "a", 1, 7, c.text)
			f.finds("a", c.descriptor, 7)
			f.ok("GET /schemas/ids/7?format=serialized", "")

			f.ok("POST /subjects/b/versions", posting(c.descriptor, isProtobuf))
			next := f.schema("GET /subjects/b/versions/1", "").Schema + "message Added {}"
			f.contains("POST /subjects/a/versions", posting(next, isProtobuf), `"version":2,`)
			f.finds("a", c.descriptor, 7)
		})
	}

	// Without a trace of Karapace, a new option makes a new version. After an import, there is a trace only in the text.
	f := newFixture(t)
	f.stored(ourValue, "plain", 1, 1, cases[2].text)
	f.stored(ourValue, "foreign", 1, 2, cases[3].text)
	f.stored(ourValue, "map", 1, 3, cases[4].text)
	f.finds("map", cases[4].descriptor, 3)
	f.contains("POST /subjects/foreign", posting(cases[3].descriptor, isProtobuf), `"id":2,`)
	f.contains("POST /subjects/foreign/versions", posting(cases[3].descriptor, isProtobuf), `"version":2,`)
	f.fails("POST /subjects/plain", posting(cases[2].descriptor, isProtobuf), 40403)
	f.contains("POST /subjects/plain/versions", posting(cases[2].descriptor, isProtobuf), `"version":2,`)
	f.fails("POST /subjects/map/versions", posting(strings.Replace(storedOrder, "string>", "int32>", 1), isProtobuf), 409)
	for _, c := range cases[:2] {
		f.fails("POST /subjects/new/versions", posting(c.text, isProtobuf), 42201)
	}
}
