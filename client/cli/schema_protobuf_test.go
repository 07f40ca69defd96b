package cli

import (
	"fmt"
	"strings"
	"testing"

	"kserver/schema/catalog"
)

// inherit appends version 1 of a subject to the log, as another registry would. members are further ones of the value.
func (r *testRegistry) inherit(subject string, id int, typ, text, members string) {
	r.log.Add(catalog.Record{
		Key:   fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":1,"magic":1}`, subject),
		Value: fmt.Appendf(nil, `{"subject":%q,"version":1,"id":%d,"schemaType":%q,%s"schema":%q}`, subject, id, typ, members, text),
	})
}

func TestImportKeepsSchemasThatDoNotParse(t *testing.T) {
	source, target := newTestRegistry(t), newTestRegistry(t)
	source.inherit("enum", 1, "PROTOBUF", `syntax = "proto3"; enum E { ONE = 1; }`, "")
	source.inherit("user", 2, "PROTOBUF", `import "e";`, `"references":[{"name":"e","subject":"enum","version":1}],`)
	source.inherit("again", 1, "PROTOBUF", `syntax = "proto3"; enum E { ONE = 1; }`, "")
	source.inherit("avro", 3, "AVRO", `{ "type": "Unknown" }`, "")
	source.inherit("connect", 4, "PROTOBUF", `syntax = "proto3"; package shop-db.orders; message Value {}`, "")
	out := target.run(0, "import "+source.url)
	if !strings.Contains(out, "imported 5 versions") || strings.Count(out, "cannot decode its records") != 4 {
		t.Error(out)
	}
	for _, subject := range []string{"enum", "user", "again", "avro", "connect"} {
		if got, want := target.run(0, "get -o json "+subject), source.run(0, "get -o json "+subject); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	target.says(0, "import "+source.url, "imported 0 versions (5 already present)")
}
