package registry

import (
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"kserver/schema/catalog"
	"kserver/schema/parsers"
	"kserver/schema/store"
)

// inherit adds version 1 of a subject to the log, as another registry has written it.
func (f fixture) inherit(subject string, id int, text string, members ...string) {
	f.log.Add(catalog.Record{
		Key:   fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":1,"magic":1}`, subject),
		Value: []byte(posting(text, append(members, fmt.Sprintf(`"subject":%q,"version":1,"id":%d`, subject, id))...)),
	})
}

func TestValidateNewSchemas(t *testing.T) {
	const flawed = `{"type":"record","name":"R","fields":[{"name":"a","type":"string","default":null}%s]}`
	first, next := fmt.Sprintf(flawed, ""), posting(fmt.Sprintf(flawed, `,{"name":"b-c","type":"int","default":0}`))
	f := newFixture(t)
	f.inherit("a", 1, first)
	f.equals("POST /compatibility/subjects/a/versions/latest", posting(first), `{"is_compatible":true}`)
	f.contains("POST /subjects/a/versions", `{"metadata":{"properties":{"owner":"me"}}}`, `"id":2`)
	if message := f.fails("POST /subjects/a/versions", next, 42201); !strings.Contains(message, "validateNewSchemas") {
		t.Errorf("the error names no remedy: %s", message)
	}

	f.equals("PUT /config/a", `{"validateNewSchemas":false}`, `{"validateNewSchemas":false}`)
	f.equals("POST /compatibility/subjects/a/versions", next, `{"is_compatible":true}`)
	f.contains("POST /subjects/a/versions", next, `"id":3`)
	f.fails("POST /subjects/a/versions", posting(`"int"`), 409)
	f.fails("POST /subjects/b/versions", next, 42201)
	f.fails("PUT /config/a", `{"validateNewSchemas":"no"}`, 42203)

	f.ok("POST /subjects/gone/versions", posting(record("Gone")))
	f.ok("DELETE /subjects/gone", "")
	f.fails("POST /subjects/c/versions", referring("C", "Gone", "gone"), 42201)
	f.log.Add(catalog.Record{Key: []byte(`{"keytype":"CONFIG","subject":null,"magic":0}`), Value: []byte(`{"validateNewSchemas":false}`)})
	f.ok("POST /subjects/b/versions", next)
	f.ok("POST /subjects/c/versions", referring("C", "Gone", "gone"))
}

func TestEncryptedMetadata(t *testing.T) {
	const metadata = `"metadata":{"properties":{%s"owner":"me"%s},"sensitive":["token"]}`
	plain := func(token string) string { return fmt.Sprintf(metadata, "", `,"token":"`+token+`"`) }
	readable, text := fmt.Sprintf(metadata, "", ""), record("R", "a")
	guid := md5.Sum([]byte(text + "\x01ownermetokensecrettoken"))
	f := newFixture(t)
	for _, subject := range []string{"a", "b"} { // each encryption has its own nonce
		f.inherit(subject, 1, text, fmt.Sprintf(metadata, `"__enc__":"true",`, `,"token":"cipher-`+subject+`"`),
			`"md5":"`+base64.StdEncoding.EncodeToString(guid[:])+`"`)
	}
	f.contains("GET /subjects/a/versions/1", "", readable)
	f.contains("GET /schemas/ids/1", "", readable)
	f.fails("GET /subjects/a/metadata?key=token&value=cipher-a", "", 40403)
	for _, body := range []string{posting(text), posting(text, readable), posting(text, plain("secret"))} {
		f.contains("POST /subjects/a", body, `"id":1`)
		f.contains("POST /subjects/a/versions", body, `"id":1`)
	}
	f.fails("POST /subjects/a", posting(text, plain("another")), 40403)
	f.ok("PUT /config/a", `{"compatibilityGroup":"token"}`)
	f.fails("POST /subjects/a/versions", posting(`"int"`, plain("secret")), 409)

	last := func() string { return string(f.log.Records()[len(f.log.Records())-1].Value) }
	if f.ok("POST /subjects/b/versions", posting(record("R", "a", "b"))); !strings.Contains(last(), readable) {
		t.Errorf("the next version inherits %s", last())
	}
	if f.ok("DELETE /subjects/a/versions/1", ""); !strings.Contains(last(), "cipher-a") {
		t.Errorf("a soft delete loses the ciphertext: %s", last())
	}
}

func TestAdoptionNamesWhatIsLost(t *testing.T) {
	f, lines := newFixture(t), new(strings.Builder)
	for _, subject := range []string{"a", "b", "deleted"} {
		f.inherit(subject, 1, `"int"`, `"md5":"AAAAAAAAAAAAAAAAAAAAAA=="`,
			`"metadata":{"properties":{"__enc__":"true","p":"`+subject+`"},"sensitive":["p"]}`)
	}
	f.inherit("c", 2, `"long"`, `"ruleSet":{"domainRules":[{"name":"r","type":"ENCRYPT"}]}`)
	for _, r := range [][2]string{
		{`{"keytype":"SCHEMA","subject":"deleted","version":1,"magic":1}`, ""},
		{`{"keytype":"CONFIG","subject":"d"}`, `{"normalize":true,"validateFields":true,"validateRules":false,"aliasForDeks":"x"}`},
		{`{"keytype":"CONFIG","subject":"changed"}`, `{"validateFields":true}`},
		{`{"keytype":"CONFIG","subject":"changed"}`, `{"normalize":true}`},
		{`{"keytype":"MODE","subject":null}`, `{"mode":"FORWARD"}`},
	} {
		f.log.Add(catalog.Record{Key: []byte(r[0]), Value: []byte(r[1])})
	}
	s := store.New(store.Config{Parser: parsers.All, Log: f.log, Logger: slog.New(slog.NewTextHandler(lines, nil))})
	for range 2 {
		if err := s.View(t.Context(), func(*catalog.Catalog) error { return nil }); err != nil {
			t.Error(err)
		}
		f.log.Add(catalog.Record{Key: []byte(`{"keytype":"NOOP"}`)})
	}
	s.Close()
	for _, want := range []string{
		`left out" count=2 where="[version 1 of 'a' version 1 of 'b']"`, `DEK registry is missing" count=1 where="[version 1 of 'c']"`,
		`count=1 where="[aliasForDeks, validateFields of 'd']"`, `[FORWARD of the registry]`,
	} {
		if strings.Count(lines.String(), want) != 1 || strings.Contains(lines.String(), "several schemas") {
			t.Errorf("want %s once, and no conflict of ids:\n%s", want, lines)
		}
	}
}

func TestPropertiesThatAreNotStrings(t *testing.T) {
	const given, texts = `{"a":1,"b":1.50,"c":true,"d":"x"}`, `{"a":"1","b":"1.50","c":"true","d":"x"}`
	contract := func(values string) string {
		return `"metadata":{"properties":` + values + `},"ruleSet":{"domainRules":[{"name":"r","type":"CEL","params":` + values + `}]}`
	}
	f := newFixture(t)
	f.inherit("a", 1, `"int"`, contract(given))
	f.contains("GET /schemas/ids/1", "", `"properties":`+texts)
	f.contains("POST /subjects/b/versions", posting(`"int"`, contract(given)), `"params":`+texts)
	f.contains("POST /subjects/b", posting(`"int"`, contract(texts)), `"id":1`)
	f.contains("PUT /config", `{"defaultMetadata":{"properties":`+given+`}}`, texts)
	f.fails("POST /subjects/b/versions", posting(`"int"`, contract(`{"a":[1]}`)), 42201)
}

func TestPropagateSchemaTags(t *testing.T) {
	for _, c := range []struct{ schemaType, untagged, tagged, next, want, renamed string }{
		{
			"AVRO", `{"type":"record","name":"R","fields":[{"name":"ssn","type":"int"}]}`,
			`{"type":"record","name":"R","fields":[{"name":"ssn","type":"int","confluent:tags":["PII"]}],"confluent:tags":["ALL"]}`,
			`{"type":"record","name":"R","fields":[{"name":"x","type":"int"},{"name":"ssn","type":"int","confluent:tags":["OWN"]}]}`,
			`{"type":"record","name":"R","fields":[{"name":"x","type":"int"},{"name":"ssn","type":"int","confluent:tags":["OWN","PII"]}],` +
				`"confluent:tags":["ALL"]}`,
			`{"type":"record","name":"R","fields":[{"name":"id","type":"int"}]}`,
		},
		{
			"JSON", `{"oneOf":[{"properties":{"ssn":{"type":"string"}}}]}`,
			`{"oneOf":[{"properties":{"ssn":{"type":"string","confluent:tags":["PII"]}}}],"confluent:tags":["ALL"]}`,
			`{"title":"T","oneOf":[{"properties":{"x":{},"ssn":{"confluent:tags":["OWN"],"type":"string"}}}]}`,
			`{"title":"T","oneOf":[{"properties":{"x":{},"ssn":{"confluent:tags":["OWN","PII"],"type":"string"}}}],` +
				`"confluent:tags":["ALL"]}`,
			`{"oneOf":[{"properties":{"id":{}}}]}`,
		},
		{
			"PROTOBUF", `syntax = "proto3"; message R { map<string, int32> m = 1; message N { int32 ssn = 1; } }`,
			`syntax = "proto3"; import "confluent/meta.proto"; message R { option (confluent.message_meta).tags = "ALL";
				map<string, int32> m = 1; message N { int32 ssn = 1 [(confluent.field_meta).tags = "PII"]; } }`,
			`syntax = "proto3"; import "confluent/meta.proto";
				message R { message N { int32 ssn = 1 [(confluent.field_meta) = {doc: "d", tags: "OWN"}]; } }`,
			`syntax = "proto3"; import "confluent/meta.proto"; message R { option (confluent.message_meta).tags = "ALL";
				message N { int32 ssn = 1 [(confluent.field_meta) = {doc: "d", tags: ["OWN", "PII"]}]; } }`,
			`syntax = "proto3"; message R { message N { int32 id = 1; } }`,
		},
	} {
		t.Run(c.schemaType, func(t *testing.T) {
			f, typed := newFixture(t), `"schemaType":"`+c.schemaType+`"`
			propagating := func(text string) string { return posting(text, typed, `"propagateSchemaTags":true`) }
			f.ok("PUT /config", `{"compatibility":"NONE"}`)
			for range 2 {
				f.contains("POST /subjects/a/versions", propagating(c.untagged), `"id":1`)
			}
			f.contains("POST /subjects/a/versions", posting(c.tagged, typed), `"id":2`)
			f.contains("POST /subjects/a/versions", propagating(c.untagged), `"id":2`)
			f.contains("POST /subjects/a/versions", propagating(c.next), "PII")
			f.contains("POST /subjects/a", posting(c.want, typed), `"id":3`)
			if message := f.fails("POST /subjects/a/versions", propagating(c.renamed), 42201); !strings.Contains(message, "ssn") {
				t.Error(message)
			}
			if c.schemaType == "PROTOBUF" {
				f.fails("POST /subjects/a/versions", propagating(c.untagged+` option (undefined) = 1;`), 42201)
			}
		})
	}
}
