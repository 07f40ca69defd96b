package registry

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"kserver/schema/catalog"
	"kserver/security/acl"
)

// example returns a well-formed request for the subject a and the id 1.
func example(r *route) (request, body string) {
	path := strings.NewReplacer("S", "a", "contexts/*", "contexts/.c", "guids/*", "guids/GUID", "*", "1").Replace(r.path)
	switch {
	case r.method == post:
		body = posting(record("Classified", "more"))
	case r.method == put:
		bodies := map[string]string{"config": `{"compatibility":"FULL"}`, "mode": `{"mode":"READONLY"}`, "ids": `{"maxId":9}`}
		body = bodies[strings.Split(path, "/")[0]]
	}
	return r.method + " /" + path, body
}

func TestEveryRouteNeedsItsOperation(t *testing.T) {
	// By the name of the route, so that a new one has to be added here. Lists need nothing, and are empty.
	needed := map[string]acl.Operation{
		"GetSchema": acl.Describe, "ListSchemaUses": acl.Describe, "GetVersion": acl.Describe, "ListVersions": acl.Describe,
		"LookUpSchema": acl.Describe, "TestCompatibility": acl.Describe, "ListReferrers": acl.Describe,
		"RegisterSchema": acl.Write, "DeleteSubject": acl.Delete, "DeleteVersion": acl.Delete,
		"GetSchemaConfig": acl.DescribeConfigs, "GetSchemaMode": acl.DescribeConfigs, "GetMaxSchemaId": acl.DescribeConfigs,
		"SetSchemaConfig": acl.AlterConfigs, "DeleteSchemaConfig": acl.AlterConfigs,
		"SetSchemaMode": acl.AlterConfigs, "DeleteSchemaMode": acl.AlterConfigs,
		"DeleteContext": acl.Alter, "SetMaxSchemaId": acl.Alter,
	}
	empty := map[string]string{"ListSchemas": `[]`, "ListSubjects": `[]`, "ListContexts": `["."]`}
	for _, route := range routes {
		f := newFixture(t)
		var registered schemaBody
		_ = json.Unmarshal([]byte(f.ok("POST /subjects/a/versions", posting(record("Classified")))), &registered)
		f.ok("POST /subjects/:.hidden:a/versions", posting(`"int"`))
		f.access.events()
		request, body := example(&route)
		request = strings.Replace(request, "GUID", registered.GUID, 1)
		f.as("").fails(request, body, 401)
		if route.fixed != nil {
			continue
		}
		if want, ok := empty[route.name]; ok {
			f.as("ann").equals(request, body, want)
			continue
		}

		resource, other := acl.ClusterName, "a"
		if strings.Contains(route.path, "S") || route.needs == filtered {
			resource, other = other, resource
		}
		op := needed[route.name]
		for _, granted := range []acl.Operation{acl.Describe, acl.Write, acl.Delete, acl.Alter, acl.DescribeConfigs, acl.AlterConfigs} {
			f.access.allow("ann", granted, other, "b")
			if granted != op && op != acl.Describe {
				f.access.allow("ann", granted, resource)
			}
		}
		end := f.log.End()
		f.as("ann").fails(request, body, forbidden)
		want := []string{"denied ann " + route.name + " " + resource}
		if got := f.access.events(); !slices.Equal(got, want) || f.log.End() != end {
			t.Errorf("%s: audited %q, want %q and no change", request, got, want)
		}
		f.access.allow("bob", op, resource)
		if code, message := errorOf(t, f.as("bob").send(request, body)); code == forbidden {
			t.Errorf("%s with %v on %s: %s", request, op, resource, message)
		}
	}
}

func TestResource(t *testing.T) {
	for subject, want := range map[string]string{
		"orders-value": "orders", "orders-key": "orders", "orders": "orders", "orders-key-value": "orders-key",
		"orders-com.shop.Order": "orders-com.shop.Order", ":.c:orders-key": ":.c:orders", "-value": "-value", ":.c:-key": ":.c:-key",
	} {
		if got := Resource(subject); got != want {
			t.Errorf("Resource(%q) = %q, want %q", subject, got, want)
		}
	}
}

// secretFixture has the subject secret-value with id 1, and a user who may do anything with the topic own.
func secretFixture(t *testing.T) (admin, ann fixture) {
	admin = newFixture(t)
	admin.ok("POST /subjects/secret-value/versions", posting(record("Classified", "concealed")))
	for _, op := range []acl.Operation{acl.Write, acl.Delete, acl.DescribeConfigs, acl.AlterConfigs} {
		admin.access.allow("ann", op, "own")
	}
	return admin, admin.as("ann")
}

// denied checks that a request is refused without a word about the secret subject.
func (f fixture) denied(request, body string, code int) {
	f.t.Helper()
	if message := f.fails(request, body, code); strings.Contains(message, "secret") || strings.Contains(message, "concealed") {
		f.t.Errorf("%s: %s", request, message)
	}
}

func TestSpellingsOfASubjectHaveOneACL(t *testing.T) {
	admin, ann := secretFixture(t)
	for _, path := range []string{
		"/subjects/:.:secret-value", "/subjects/%73ecret-value",
		"/contexts/./subjects/secret-value", "/contexts/.c/subjects/:.:secret-value",
	} {
		admin.access.events()
		ann.fails("DELETE "+path, "", forbidden)
		if got := admin.access.events(); !slices.Equal(got, []string{"denied ann DeleteSubject secret"}) {
			t.Errorf("%s: %q", path, got)
		}
	}
	// Whatever these mean, they must not be judged by one name and then act on another.
	for _, subject := range []string{":.::.:secret-value", ":*:secret-value", ":.::*:secret-value", ":.c::.:secret-value"} {
		admin.access.allow("ann", acl.Delete, Resource(subject), Resource(strings.TrimPrefix(subject, ":.:")))
		for _, request := range []string{"GET /subjects/S/versions", "GET /subjects/S/versions/1", "DELETE /subjects/S"} {
			if w := ann.send(strings.Replace(request, "S", subject, 1), ""); w.Code < 400 {
				t.Errorf("%s for %s: %s", request, subject, w.Body)
			}
		}
	}
}

func TestSharedSchemaShowsOnlyVisibleSubjects(t *testing.T) {
	_, ann := secretFixture(t)
	ann.denied("GET /schemas/ids/1?subject=own-value", "", forbidden)
	var registered schemaBody
	_ = json.Unmarshal([]byte(ann.ok("POST /subjects/own-value/versions", posting(record("Classified", "concealed")))), &registered)
	for _, path := range []string{
		"/schemas/ids/1", "/schemas/ids/1?subject=secret-value", "/schemas/guids/" + registered.GUID,
		"/schemas/ids/1/subjects", "/schemas/ids/1/versions?limit=1", "/schemas", "/subjects?limit=1",
	} {
		if got := ann.ok("GET "+path, ""); !strings.Contains(got, "own-value") || strings.Contains(got, "secret") {
			t.Errorf("%s: %s", path, got)
		}
	}
}

func TestReferencesMustBeVisible(t *testing.T) {
	admin, ann := secretFixture(t)
	admin.ok("POST /subjects/own-key/versions", referring("Middle", "Classified", "secret-value"))
	for _, body := range []string{
		referring("Mine", "Classified", "secret-value"), referring("Mine", "Classified", ":.:secret-value"),
		referring("Mine", "Middle", "own-key"), referring("Mine", "Absent", "absent"),
	} {
		for _, path := range []string{"/subjects/own/versions", "/subjects/own", "/compatibility/subjects/own/versions"} {
			ann.denied("POST "+path, body, forbidden)
		}
	}
	ann.denied("GET /subjects/own-key/versions/1?format=resolved", "", forbidden)
	ann.denied("POST /subjects/own-key/versions", `{"metadata":{"properties":{"a":"b"}}}`, forbidden)

	ann.denied("POST /subjects/own-key", posting(record("Classified"), `"propagateSchemaTags":true`), forbidden)

	// The reasons would name the field of the secret schema that has another type here.
	guess := posting(`{"type":"record","name":"Middle","fields":[{"name":"f","type":` +
		`{"type":"record","name":"Classified","fields":[{"name":"x","aliases":["concealed"],"type":"int"}]}}]}`)
	admin.contains("POST /compatibility/subjects/own-key/versions?verbose=true", guess, "TYPE_MISMATCH")
	ann.contains("POST /compatibility/subjects/own-key/versions?verbose=true", guess, `false,"messages":["`+hiddenReasons+`"]`)
	if message := ann.fails("POST /subjects/own-key/versions", guess, catalog.Incompatible); message != hiddenReasons {
		t.Error(message)
	}

	ann.ok("POST /subjects/own/versions", posting(record("Mine")))
	admin.ok("POST /subjects/secret-key/versions", referring("Theirs", "Mine", "own"))
	admin.equals("GET /subjects/own/versions/1/referencedby", "", "[4]")
	ann.equals("GET /subjects/own/versions/1/referencedby", "", "[]")
	ann.denied("DELETE /subjects/own", "", catalog.StillReferenced)
	admin.ok("DELETE /subjects/secret-key", "")
	admin.equals("GET /subjects/own/versions/1/referencedby", "", "[]")
	admin.equals("GET /subjects/own/versions/1/referencedby?deleted=true", "", "[4]")
}

func TestAliasNeedsBothSubjects(t *testing.T) {
	admin, ann := secretFixture(t)
	ann.fails("PUT /config/own", `{"alias":"secret-value"}`, forbidden)
	admin.ok("PUT /config/own", `{"alias":"secret-value"}`)
	admin.contains("GET /subjects/own/versions/1", "", `"subject":"secret-value"`)
	ann.denied("GET /subjects/own/versions/1", "", forbidden)
	ann.denied("DELETE /subjects/own", "", forbidden)
	ann.denied("POST /subjects/own/versions", posting(record("Classified")), forbidden)
	ann.ok("PUT /config/own-key", `{"alias":"own-value"}`)
	ann.contains("POST /subjects/own-key/versions", posting(`"int"`), `"subject":"own-value"`)
}

func TestContextsHaveTheirOwnACLs(t *testing.T) {
	admin, ann := secretFixture(t)
	admin.ok("POST /subjects/:.secret:own-value/versions", posting(record("Other", "concealed"), `"metadata":{"properties":{"k":"v"}}`))
	ann.fails("GET /contexts/secret/subjects/own-value/versions", "", forbidden)
	ann.denied("GET /subjects/own-value/versions/1", "", catalog.SubjectNotFound)
	ann.denied("GET /subjects/own-value/versions", "", catalog.SubjectNotFound)
	ann.denied("GET /subjects/own-value/metadata?key=k&value=v", "", catalog.SubjectNotFound)
	ann.denied("POST /subjects/own-value", posting(record("Other", "concealed")), catalog.SubjectNotFound)
	ann.equals("POST /compatibility/subjects/own-value/versions/latest", posting(`"int"`), `{"is_compatible":true}`)
	ann.equals("GET /schemas?subjectPrefix=:*:", "", "[]")
	ann.ok("POST /subjects/own-value/versions", posting(`"int"`))
	ann.denied("POST /subjects/own-value", posting(record("Other", "concealed")), catalog.SchemaNotFound)
	admin.access.allow("ann", acl.AlterConfigs, ":.secret:", ":.__GLOBAL:")
	ann.fails("PUT /config/:.secret:", `{"compatibility":"NONE"}`, forbidden)
	ann.fails("PUT /config/:.__GLOBAL:", `{"compatibility":"NONE"}`, forbidden)
	admin.access.allow("ann", acl.Read, ":.secret:own")
	ann.equals("GET /contexts", "", `[".",".secret"]`)
}

// A request for the default context continues in the subjects of that name in other contexts.
func TestNamesakes(t *testing.T) {
	admin, ann := secretFixture(t)
	admin.access.allow("ann", acl.Read, "secret", ":.visible:own")
	admin.ok("POST /subjects/:.hidden:own-value/versions", posting(`"int"`))
	admin.equals("GET /schemas/ids/1/subjects?subject=own-value", "", `[":.hidden:own-value"]`)
	ann.equals("GET /schemas/ids/1/subjects?subject=own-value", "", `["secret-value"]`)
	ann.contains("GET /schemas/ids/1?subject=own-value", "", "Classified")

	admin.ok("POST /subjects/:.visible:own-value/versions", posting(`"int"`))
	for request, body := range map[string]string{
		"GET /schemas/ids/1?subject=own-value": "", "GET /subjects/own-value/versions/1": "", "POST /subjects/own-value": posting(`"int"`),
	} {
		ann.contains(request, body, `"subject":":.visible:own-value"`)
	}

	// A client that names the default context gets nothing else.
	admin.contains("GET /contexts/:.:/schemas/ids/1?subject=own-value", "", "Classified")
	admin.contains("GET /schemas/ids/1?subject=:.:own-value", "", "Classified")
	admin.fails("GET /contexts/:.:/subjects/own-value/versions/1", "", catalog.SubjectNotFound)
	admin.fails("POST /subjects/:.:own-value", posting(`"int"`), catalog.SubjectNotFound)
	admin.equals("GET /contexts/:.:/subjects", "", `["secret-value"]`)
}

// A client requests a reference by its name, in the context of its own URL.
func TestReferencesFromAnotherContextAreQualified(t *testing.T) {
	f := newFixture(t)
	guids := map[string]string{}
	for _, context := range []string{"", ":.team:"} {
		f.ok("POST /subjects/"+context+"money/versions", posting(record("Money", fmt.Sprint("cents", len(context)))))
		var registered struct{ GUID string }
		body := f.ok("POST /subjects/"+context+"bill"+fmt.Sprint(len(context))+"/versions", referring("Bill", "Money", "money"))
		if err := json.Unmarshal([]byte(body), &registered); err != nil {
			t.Fatal(err)
		}
		guids[context] = registered.GUID
	}
	for request, want := range map[string]string{
		"GET /schemas/ids/2?subject=bill7":               ":.team:money",
		"GET /subjects/bill7/versions/1":                 ":.team:money",
		"GET /schemas/guids/" + guids[":.team:"]:         ":.team:money",
		"GET /contexts/.team/schemas/guids/" + guids[""]: ":.:money",
		"GET /contexts/.team/schemas/ids/2":              "money",
		"GET /subjects/:.team:bill7/versions/1":          "money",
	} {
		f.contains(request, "", `{"name":"Money","subject":"`+want+`"`)
	}
}

// An import may bring one GUID for different schemas.
func TestGUIDIsFoundInTheClientsContext(t *testing.T) {
	const guid = "00000000-0000-0000-0000-000000000001"
	f := newFixture(t)
	for _, context := range []string{":.dev:", ":.prod:"} {
		f.ok("PUT /mode/"+context, `{"mode":"IMPORT"}`)
		f.ok("POST /subjects/"+context+"bill/versions", posting(`"int"`, `"id":1`, `"guid":"`+guid+`"`))
	}
	for _, context := range []string{":.dev:", ":.prod:"} {
		f.contains("GET /contexts/"+context+"/schemas/guids/"+guid, "", `"subject":"`+context+`bill"`)
	}
}

func TestChoosingIDsNeedsTheCluster(t *testing.T) {
	admin, ann := secretFixture(t)
	ann.fails("PUT /mode/own", `{"mode":"import"}`, forbidden)
	admin.ok("PUT /mode/own", `{"mode":"IMPORT"}`)
	ann.fails("POST /subjects/own/versions", posting(`"int"`, `"id":2147483647`), forbidden)
	admin.access.allow("ann", acl.Alter, acl.ClusterName)
	ann.ok("POST /subjects/own/versions", posting(`"int"`, `"id":7`))
}

func TestChangesAreAudited(t *testing.T) {
	f := newFixture(t)
	f.ok("POST /subjects/a/versions", posting(`"int"`))
	f.ok("POST /subjects/a/versions", posting(`"int"`))
	f.fails("POST /subjects/a/versions", posting(`"string"`), catalog.Incompatible)
	f.ok("GET /subjects/a/versions/1", "")
	f.ok("PUT /config", `{"compatibility":"FULL"}`)
	want := []string{"changed admin RegisterSchema a true", "changed admin RegisterSchema a false", "changed admin SetSchemaConfig  true"}
	if got := f.access.events(); !slices.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}
