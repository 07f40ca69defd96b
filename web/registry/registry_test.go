package registry

import (
	"bufio"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/sr"

	"kserver/schema"
	"kserver/schema/catalog"
	"kserver/schema/parsers"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func TestFranzGoClient(t *testing.T) {
	server := httptest.NewServer(newFixture(t).handler)
	defer server.Close()
	for _, context := range []string{".", ".team"} {
		ctx := t.Context()
		cl := must(sr.NewClient(sr.URLs(server.URL), sr.BasicAuth("admin", "secret"), sr.DefaultSchemaContext(context)))
		const name = "shop/größe 100%-value"
		subject := catalog.Join(context, name)

		first := must(cl.CreateSchema(ctx, name, sr.Schema{Schema: record("Order", "a")}))
		second := must(cl.CreateSchema(ctx, name, sr.Schema{Schema: record("Order", "a", "b")}))
		if first.Subject != subject || first.ID != 1 || first.Version != 1 || first.GUID == "" || second.ID != 2 || second.Version != 2 {
			t.Fatalf("registered %+v and %+v", first, second)
		}
		for route, got := range map[string]string{
			"id":           must(cl.SchemaByID(ctx, 1)).Schema,
			"id, text":     must(cl.SchemaTextByID(ctx, 1)),
			"GUID":         must(cl.SchemaByGUID(ctx, first.GUID)).Schema.Schema,
			"version":      must(cl.SchemaByVersion(ctx, name, 1)).Schema.Schema,
			"version text": must(cl.SchemaTextByVersion(ctx, name, 1)),
			"lookup":       must(cl.LookupSchema(ctx, name, sr.Schema{Schema: " " + record("Order", "a")})).Schema.Schema,
			"list":         must(cl.AllSchemas(ctx))[0].Schema.Schema,
		} {
			if got != record("Order", "a") {
				t.Errorf("by %s: %s", route, got)
			}
		}
		if ids := must(cl.SchemaIDsByGUID(ctx, first.GUID)); !slices.Contains(ids, sr.ContextID{Context: context, ID: 1}) {
			t.Errorf("ids of the GUID: %v", ids)
		}

		outer := sr.Schema{Schema: `["null","Order"]`, References: []sr.SchemaReference{{Name: "Order", Subject: name, Version: 1}}}
		id := must(cl.CreateSchema(ctx, "outer", outer)).ID
		if got := must(cl.SchemaReferences(ctx, name, 1)); len(got) != 1 || got[0].ID != id || len(got[0].References) != 1 {
			t.Errorf("referrers: %+v", got)
		}

		breaking := sr.Schema{Schema: `"int"`}
		verdict := must(cl.CheckCompatibility(sr.WithParams(ctx, sr.Verbose), name, -2, breaking))
		if verdict.Is || len(verdict.Messages) == 0 {
			t.Errorf("verdict: %+v", verdict)
		}
		_, err := cl.CreateSchema(ctx, name, breaking)
		if e, ok := errors.AsType[*sr.ResponseError](err); !ok || e.SchemaError() != sr.ErrIncompatibleSchema {
			t.Errorf("registering an incompatible schema: %v", err)
		}
		none := sr.SetCompatibility{Level: sr.CompatNone}
		if got := cl.SetCompatibility(ctx, none, name)[0]; got.Err != nil || got.Level != sr.CompatNone {
			t.Errorf("setting the level: %+v", got)
		}
		must(cl.CreateSchema(ctx, name, breaking))
		if got := cl.ResetCompatibility(ctx, name)[0]; got.Err != nil || got.Level != sr.CompatNone {
			t.Errorf("resetting the level: %+v", got)
		}
		if got := cl.SetMode(ctx, sr.ModeImport, "old")[0]; got.Err != nil || got.Mode != sr.ModeImport {
			t.Errorf("setting the mode: %+v", got)
		}
		if got := must(cl.CreateSchemaWithIDAndVersion(ctx, "old", sr.Schema{Schema: `"long"`}, 77, 5)); got.ID != 77 || got.Version != 5 {
			t.Errorf("imported %+v", got)
		}
		if got := cl.ResetMode(ctx, "old")[0]; got.Err != nil {
			t.Error(got.Err)
		}

		for _, doomed := range []string{"outer", "old", name} {
			must(cl.DeleteSubject(ctx, doomed, sr.SoftDelete))
			must(cl.DeleteSubject(ctx, doomed, sr.HardDelete))
		}
		if left := must(cl.Subjects(sr.WithParams(ctx, sr.ShowDeleted))); len(left) > 0 {
			t.Errorf("subjects after deleting all: %v", left)
		}
		if context != "." {
			if err := cl.DeleteContext(ctx, context); err != nil {
				t.Error(err)
			}
		}
	}
}

func TestResponses(t *testing.T) {
	f := newFixture(t)
	f.equals("GET /subjects", "", `[]`)
	f.equals("GET /schemas", "", `[]`)
	for _, fields := range [][]string{{"a"}, {"a", "b"}, {"a", "b", "c"}} {
		body := posting(record("A", fields...), `"references":null`, `"metadata":null`, `"unknown":1`)
		f.ok("POST /subjects/a/versions?normalize=False", body)
	}
	f.ok("POST /subjects/b/versions", posting(`"string"`, `"metadata":{"properties":{"owner":"ann"}}`))
	f.ok("POST /contexts/team/subjects/c/versions", posting(`{"type":"string"}`, `"schemaType":"JSON"`))
	f.equals("DELETE /subjects/a/versions/2", "", `2`)

	for request, want := range map[string]string{
		"GET /":                    `{}`,
		"POST /":                   `{}`,
		"GET /contexts/.team":      `{}`,
		"GET /schemas/types":       `["JSON","PROTOBUF","AVRO"]`,
		"GET /v1/metadata/version": `{"commitId":"","version":"1.2.3"}`,

		"GET /subjects/a/versions":                        `[1,3]`,
		"GET //subjects/a/versions/":                      `[1,3]`,
		"GET /subjects/:.:a/versions?deleted=True":        `[1,2,3]`,
		"GET /subjects/a/versions?deletedOnly=TRUE":       `[2]`,
		"GET /subjects/a/versions?deleted_only=true":      `[2]`,
		"GET /subjects/a/versions?deletedAsNegative=true": `[1,-2,3]`,
		"GET /subjects/a/versions?offset=&limit=-1":       `[1,3]`,
		"GET /subjects/a/versions?deleted=true&limit=2":   `[1,2]`,
		"GET /subjects/a/versions?offset=1&limit=1":       `[3]`,
		"GET /subjects/a/versions?offset=9":               `[]`,
		"GET /subjects/b/versions/-1/schema":              `"string"`,
		"GET /subjects/b/versions/latest/referencedby":    `[]`,

		"GET /subjects?subjectPrefix=":                `["a","b"]`,
		"GET /subjects?subjectPrefix=:*:c":            `[":.team:c"]`,
		"GET /contexts/:.team://subjects":             `[":.team:c"]`,
		"GET /contexts":                               `[".",".team"]`,
		"GET /contexts/.team/contexts?offset=1":       `[".team"]`,
		"GET /contexts?contextPrefix=.t":              `[".team"]`,
		"GET /contexts/.team/schemas/ids/1/schema":    `{"type":"string"}`,
		"GET /schemas/ids/1/subjects?subject=:.team:": `[":.team:c"]`,
		"GET /schemas/ids/2/versions":                 `[]`,
		"GET /schemas/ids/2/versions?deleted=true":    `[{"subject":"a","version":2}]`,
		"GET /schemas/ids/4/schema?format=serialized": `"string"`,

		"GET /config":                        `{"compatibilityLevel":"BACKWARD"}`,
		"GET /config/a?defaultToGlobal=true": `{"compatibilityLevel":"BACKWARD"}`,
		"GET /mode":                          `{"mode":"READWRITE"}`,
		"GET /ids/max":                       `{"maxId":4}`,
	} {
		f.equals(request, "", want)
	}
	f.contains("GET /v1/metadata/id", "", `"scope":{"clusters":{"kafka-cluster":"c1",`)
	f.contains("GET /subjects", "", `":.team:c"`)
	f.contains("GET /subjects/a/versions/LATEST", "", `{"subject":"a","version":3,"id":3,"guid":"`)
	f.contains("GET /subjects/a/versions/2?deleted=true", "", `"deleted":true`)
	f.contains("GET /subjects/b/metadata?key=owner&value=ann", "", `"metadata":{"properties":{"owner":"ann"}}`)
	f.contains("GET /schemas/ids/1?fetchMaxId=true", "", `"maxId":4`)
	f.contains("GET /schemas?subjectPrefix=a&latestOnly=true", "", `[{"subject":"a","version":3,`)
	f.contains("GET /schemas?subjectPrefix=:.team:", "", `"schemaType":"JSON"`)
	f.equals("POST /compatibility/subjects/b/versions/1", posting(`"int"`), `{"is_compatible":false}`)
	f.equals("POST /compatibility/subjects/new/versions/latest?verbose=true", posting(`"int"`), `{"is_compatible":true,"messages":[]}`)
	f.contains("POST /compatibility/subjects/b/versions?verbose=true", posting(`{`), `{"is_compatible":false,"messages":["`)
	f.equals("PUT /config/a", `{"compatibility":"FULL"}`, `{"compatibility":"FULL"}`)
	f.equals("PUT /contexts/team/mode", `{"mode":"readonly"}`, `{"mode":"READONLY"}`)
	f.equals("GET /mode/:.team:c?defaultToGlobal=true", "", `{"mode":"READONLY"}`)
	f.equals("PUT /ids/max", `{"maxId":1000}`, `{"maxId":1000}`)
	f.contains("POST /subjects/d/versions", posting(`"int"`), `"id":1001,`)
}

func TestErrors(t *testing.T) {
	f := newFixture(t)
	f.ok("POST /subjects/a/versions", posting(`"string"`))
	for _, c := range []struct {
		request, body string
		code          int
	}{
		{"GET /associations/resources/-/orders?resourceType=topic", "", 404},
		{"GET /subjects/a/versions/1/schema/a/b/c/d/e/f/g/h/i/j/k", "", 404},
		{"DELETE /subjects//versions", "", 404},
		{"GET /schemas/ids/x", "", 404},
		{"GET /schemas/ids/4294967297", "", 404},
		{"PATCH /subjects/a", "", 405},
		{"GET /contexts/a:b/subjects", "", 400},
		{"GET /subjects?deleted=yes", "", 400},
		{"GET /subjects?deleted", "", 400},
		{"DELETE /config?subject=a", "", 400},
		{"PUT /ids/max?subject=:.team:", `{"maxId":1000}`, 400},
		{"GET /subjects?offset=-1", "", 400},
		{"GET /subjects?limit=all", "", 400},
		{"GET /subjects?a=%zz", "", 400},
		{"GET /schemas/ids/1?format=yaml", "", 400},
		{"GET /schemas/ids/1?findTags=*", "", 400},
		{"DELETE /mode?recursive=true", "", 400},
		{"GET /subjects/a/metadata?key=k", "", 400},
		{"DELETE /contexts/.empty/contexts/.", "", 42205},
		{"GET /subjects/b/versions", "", 40401},
		{"GET /subjects/a/versions/2", "", 40402},
		{"GET /schemas/ids/2", "", 40403},
		{"GET /schemas/guids/x", "", 40403},
		{"POST /subjects/a", posting(`"int"`), 40403},
		{"DELETE /subjects/a?permanent=true", "", 40405},
		{"GET /config/a", "", 40408},
		{"GET /mode/a", "", 40409},
		{"GET /subjects/a/versions/0", "", 42202},
		{"DELETE /subjects/a/versions/4294967297", "", 42202},
		{"POST /compatibility/subjects/a/versions/0", posting(`"int"`), 42202},
		{"POST /subjects/a/versions", "", 422},
		{"POST /subjects/a/versions", "null", 422},
		{"POST /subjects/a/versions", `{"schema":`, 400},
		{"POST /subjects/a/versions", `[]`, 400},
		{"POST /subjects/a/versions", `{"schema":{"type":"string"}}`, 400},
		{"POST /subjects/a/versions", strings.Repeat("[", 1<<20), 400},
		{"POST /subjects/a/versions", strings.Repeat(" ", maxSchemaBody+1), 413},
		{"POST /subjects/a/versions?force=true", posting(`"int"`), 400},
		{"POST /subjects/b/versions", `{}`, 42201},
		{"POST /subjects/b/versions", posting(`"int"`, `"schemaType":"XML"`), 42201},
		{"POST /subjects/b/versions", posting(`"int"`, `"schemaTagsToAdd":[{"tags":["PII"]}]`), 42201},
		{"POST /subjects/b/versions", referring("B", "Missing", "missing"), 42201},
		{"POST /compatibility/subjects/a/versions", posting(`{`), 42201},
		{"POST /subjects/b/versions", posting(`"int"`, `"id":9`), 42205},
		{"POST /subjects/%00/versions", posting(`"int"`), 42208},
		{"POST /subjects/%FF/versions", posting(`"int"`), 42208},
		{"POST /subjects/:*:a/versions", posting(`"int"`), 42208},
		{"PUT /config", `{"compatibility":"SIDEWAYS"}`, 42203},
		{"PUT /mode", `{"mode":"FAST"}`, 42204},
		{"PUT /ids/max", `{}`, 422},
	} {
		f.fails(c.request, c.body, c.code)
	}
	if got := f.send("PUT /subjects/a", "").Header().Get("Allow"); got != "DELETE, POST" {
		t.Errorf("Allow: %s", got)
	}
	f.as("busy").fails("GET /subjects", "", 503)
	f.as("").fails("GET /unknown", "", 401)
	if f.as("").send("GET /", "").Header().Get("WWW-Authenticate") == "" {
		t.Error("401 without a challenge")
	}
}

func TestSubjectsArePathsOfTheirOwn(t *testing.T) {
	f := newFixture(t)
	for _, subject := range []string{".", "..", "a/b", "/", "a/../b", "a%2Fb", "100%", "a+b c", "versions", "größe/日本", "<&?#>"} {
		f.ok("POST /subjects/"+url.PathEscape(subject)+"/versions", posting(`"int"`))
		f.equals("GET /subjects?subjectPrefix="+url.QueryEscape(subject), "", fmt.Sprintf("[%q]", subject))
		f.equals("DELETE /subjects/"+url.PathEscape(subject), "", "[1]")
	}
	f.contains("POST /subjects/größe%2F1/versions", posting(`"int"`), `"subject":"größe/1"`) // escaped only in part
}

func TestContentType(t *testing.T) {
	f := newFixture(t)
	for accept, want := range map[string]string{
		"":                 "application/vnd.schemaregistry.v1+json",
		"*/*":              "application/vnd.schemaregistry.v1+json",
		"application/json": "application/json",
		"application/json, application/vnd.schemaregistry.v1+json": "application/vnd.schemaregistry.v1+json",
	} {
		r := httptest.NewRequest(get, "/subjects", nil)
		r.Header.Set("Accept", accept)
		if got := f.serve(r).Header().Get("Content-Type"); got != want {
			t.Errorf("Accept %q: %s", accept, got)
		}
	}
}

func TestFormats(t *testing.T) {
	f := newFixture(t)
	f.ok("POST /subjects/:.c:inner/versions", posting(record("Inner", "x")))
	f.ok("POST /subjects/:.c:outer/versions", referring("Outer", "Inner", "inner"))
	f.contains("GET /subjects/:.c:outer/versions/1/schema?format=resolved", "", `"name":"x"`)
	f.contains("GET /subjects/:.c:outer/versions/1?referenceFormat=qualified", "", `"subject":":.c:inner"`)
	f.contains("GET /subjects/:.c:outer/versions/1", "", `"subject":"inner"`)

	f.ok("POST /subjects/p/versions", posting(`syntax = "proto3"; message Order { string item = 1; }`, `"schemaType":"PROTOBUF"`))
	descriptor := f.ok("GET /schemas/ids/1/schema?format=serialized", "")
	if decoded, err := base64.StdEncoding.DecodeString(descriptor); err != nil || !strings.Contains(string(decoded), "Order") {
		t.Fatalf("descriptor %q: %v", descriptor, err)
	}
	f.contains("POST /subjects/p", posting(descriptor, `"schemaType":"PROTOBUF"`), `message Order`)
	f.contains("POST /subjects/p/versions", posting(descriptor, `"schemaType":"PROTOBUF"`), `"version":1,"id":1,`)
	f.contains("POST /subjects/p/versions", posting(descriptor, `"schemaType":"PROTOBUF"`), descriptor)
}

func TestAnotherNodeShowsEveryChange(t *testing.T) {
	f := newFixture(t)
	other := f.otherNode()
	f.ok("POST /subjects/:.c:s/versions", posting(`"string"`))
	for i := 1; i <= 50; i++ {
		text := record(fmt.Sprint("R", i))
		f.ok(fmt.Sprintf("POST /subjects/:.c:s%d/versions", i), posting(record(fmt.Sprint("Other", i))))
		other.ok("GET /subjects", "")
		f.ok("POST /subjects/a/versions", posting(text))
		other.equals(fmt.Sprintf("GET /schemas/ids/%d/schema", i), "", text) // and not that of the other context
		f.ok("DELETE /subjects/a", "")
		other.fails("POST /subjects/a", posting(text), catalog.SubjectNotFound)
	}
}

func TestWithoutLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		var registered schemaBody
		_ = json.Unmarshal([]byte(f.ok("POST /subjects/a/versions", posting(`"string"`))), &registered)
		f.log.SetDown(true)
		f.ok("GET /schemas/ids/1", "")
		f.ok("GET /schemas/guids/"+registered.GUID, "")
		f.ok("POST /subjects/a", posting(`"string"`))
		f.fails("GET /schemas/ids/2", "", noLeader) // it may exist
		f.fails("GET /subjects", "", noLeader)
		f.fails("POST /subjects/b/versions", posting(`"int"`), noLeader)
	})
}

// FuzzRequest checks that no request fails internally, and that a user without ACLs sees and changes nothing.
func FuzzRequest(f *testing.F) {
	for _, route := range routes {
		request, body := example(&route)
		f.Add(request, body)
		f.Add(strings.Replace(request, " /", " /contexts/.c/", 1)+"?deleted=true&subject=:*:a&subjectPrefix=:*:&limit=1", body)
	}
	f.Add("POST /subjects/b/versions?format=resolved", referring("B", "Classified", "a"))
	f.Add("PUT /config/b", `{"alias":"a","normalize":true,"defaultMetadata":{"properties":{"k":"v"}}}`)
	f.Fuzz(func(t *testing.T, request, body string) {
		if strings.Contains(strings.ToLower(request+body), "concealed") {
			t.Skip()
		}
		registry := newFixture(t)
		registry.ok("POST /subjects/a/versions", posting(record("Classified", "concealed")))
		for _, user := range []string{"nobody", "admin"} {
			r, err := http.ReadRequest(bufio.NewReader(strings.NewReader(request + " HTTP/1.1\r\nHost: localhost\r\n\r\n")))
			if err != nil {
				t.Skip()
			}
			r.Body, r.ContentLength = io.NopCloser(strings.NewReader(body)), int64(len(body))
			end := registry.log.End()
			w := registry.as(user).serve(r)
			if code, message := errorOf(t, w); w.Code >= 500 {
				t.Fatalf("%d: %s", code, message)
			}
			if w.Code == http.StatusOK && !json.Valid(w.Body.Bytes()) {
				t.Fatalf("not JSON: %s", w.Body)
			}
			if user == "nobody" && (registry.log.End() != end || strings.Contains(w.Body.String(), "concealed")) {
				t.Fatalf("a user without ACLs got %s", w.Body)
			}
		}
	})
}

func BenchmarkGetByID(b *testing.B) {
	f := newFixture(b)
	f.ok("POST /subjects/orders-value/versions", posting(record("Order", "a", "b", "c", "d", "e", "f")))
	r := httptest.NewRequest(get, "/schemas/ids/1?subject=orders-value&fetchMaxId=false", nil)
	r.SetBasicAuth("admin", "")
	w := httptest.NewRecorder()
	b.ReportAllocs()
	for b.Loop() {
		w.Body.Reset()
		f.handler.ServeHTTP(w, r)
	}
}

// Confluent's registry converts these, so scripts that were written for it have them.
func TestQuotedNumbersAndBooleans(t *testing.T) {
	f := newFixture(t)
	f.ok("PUT /mode/a", `{"mode":"IMPORT"}`)
	f.contains("POST /subjects/a/versions", posting(record("A"), `"id":"50"`, `"version":"2"`), `"version":2,"id":50,`)
	f.contains("POST /subjects/b/versions", posting(`["A"]`, `"id":null`, `"references":[{"name":"A","subject":"a","version":"2"}]`),
		`"references":[{"name":"A","subject":"a","version":2}]`)
	for _, id := range []string{`"x"`, `"4294967297"`, `1.5`, `true`} {
		if message := f.fails("POST /subjects/a/versions", posting(`"int"`, `"id":`+id), 400); !strings.Contains(message, "field id") {
			t.Errorf("the id %s: %s", id, message)
		}
	}
	f.equals("PUT /config/a", `{"normalize":"true"}`, `{"normalize":true}`)
	f.fails("PUT /config/a", `{"normalize":"yes"}`, catalog.InvalidConfig)
}

func TestListByRuleType(t *testing.T) {
	f := newFixture(t)
	f.ok("POST /subjects/a/versions", posting(`"int"`))
	f.ok("POST /subjects/b/versions", posting(`"int"`, `"ruleSet":{"domainRules":[{"name":"r","type":"CEL"}]}`))
	f.contains("GET /schemas?ruleType=CEL&limit=1", "", `[{"subject":"b",`)
	f.equals("GET /schemas?ruleType=ENCRYPT", "", `[]`)
}

func TestWorkEndsWithItsRequest(t *testing.T) {
	c := catalog.New(parsers.All)
	_, records, _ := c.Register(catalog.Request{Subject: "a", Text: `"int"`})
	if err := c.Apply(records[0]); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	r := &request{server: newFixture(t).handler.(*server), ctx: ctx, subject: "a"}
	r.schema.Text = `"long"`
	_, lookupErr := lookUp(r, c)
	_, testErr := testCompatibility(r, c)
	_, _, registerErr := register(r, c)
	referencesErr := r.requireReferences(c, "b", []schema.Reference{{Name: "a", Subject: "a", Version: 1}})
	for i, err := range []error{lookupErr, testErr, registerErr, referencesErr} {
		if !errors.Is(err, context.Canceled) {
			t.Errorf("step %d: %v", i, err)
		}
	}
}

// Other registries have given the id 0.
func TestIDZeroIsInTheResponse(t *testing.T) {
	got := must(json.Marshal(new(request).body(catalog.Version{Subject: "a", Version: 1})))
	if !strings.Contains(string(got), `"id":0`) {
		t.Errorf("got %s", got)
	}
}

// Package json would replace these by U+FFFD.
func TestTextThatIsNotUnicodeIsRefused(t *testing.T) {
	f := newFixture(t)
	for _, text := range []string{"gr\xf6\xdfe", `\ud83d`, `\ude00\ud83d`, `\ud83d\u0041`} {
		f.fails("POST /subjects/a/versions", `{"schema":"{\"type\":\"fixed\",\"name\":\"F\",\"size\":1,\"doc\":\"`+text+`\"}"}`, 400)
		f.fails("POST /subjects/b/versions", posting(`"int"`, `"metadata":{"properties":{"k":"`+text+`"}}`), 400)
		f.fails("PUT /config/c", `{"alias":"`+text+`"}`, 400)
	}
	f.contains("POST /subjects/d/versions", posting(`"int"`, `"metadata":{"properties":{"k":"\ud83d\ude00 \\ud83d"}}`), `"😀 \\ud83d"`)
	f.fails("POST /subjects/e/versions", posting(`{"type":"fixed","name":"F","size":1,"doc":"\ud83d"}`), catalog.InvalidSchema)
	f.fails("POST /subjects/e/versions", posting(`{"title":"\ud83d"}`, `"schemaType":"JSON"`), catalog.InvalidSchema)
}
