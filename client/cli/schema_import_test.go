package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"kserver/client"
)

// newSource returns a registry with a bit of everything. The highest id of its default context is 6.
func newSource(t *testing.T) *testRegistry {
	r := newTestRegistry(t)
	for _, line := range []string{
		"register gone " + avroFile(t, "Gone"),
		"delete gone --permanent --execute",
		"register z/money " + avroFile(t, "Money", "cents:long"),
		"register orders --reference Money=z/money " + avroFile(t, "Order", "price:Money"),
		"compatibility orders --set none",
		"register orders " + avroFile(t, "Order", "id:string"),
		"register old " + avroFile(t, "Old"),
		"register older --reference Old=old " + avroFile(t, "Older", "old:Old"),
		"delete older", "delete old", "delete orders --version 1",
		"register :.eu:money " + avroFile(t, "Euro"),
		"register :.eu:orders --reference Euro=money " + avroFile(t, "Order", "price:Euro"),
		"compatibility :.eu: --set forward", "compatibility --set full", "mode orders --set readonly",
	} {
		r.run(0, line)
	}
	return r
}

// content describes a registry that has the subjects of newSource.
func (r *testRegistry) content() string {
	text := r.run(0, "list --deleted") + r.run(0, "mode") + r.run(0, "compatibility") + r.run(0, "mode :.eu:")
	for _, subject := range []string{"z/money", "orders", "old", "older", ":.eu:money", ":.eu:orders"} {
		for _, line := range []string{"versions --deleted ", "get -o json --deleted --version 1 ", "compatibility ", "mode "} {
			text += r.run(0, line+subject)
		}
	}
	return text
}

func (r *testRegistry) equals(source *testRegistry) {
	r.t.Helper()
	if got, want := r.content(), source.content(); got != want {
		r.t.Errorf("the target has\n%s\nthe source has\n%s", got, want)
	}
}

func TestImport(t *testing.T) {
	source, target := newSource(t), newTestRegistry(t)
	end := source.log.End()
	target.says(0, "import --dry-run "+source.url, "could import 7 versions")
	if target.log.End() != 0 {
		t.Error("a dry run has written")
	}
	target.says(0, "import "+source.url, "imported 7 versions (0 already present), soft-deleted 3, changed 4 settings")
	target.equals(source)
	written := target.log.End()
	target.says(0, "import "+source.url, "imported 0 versions (7 already present), soft-deleted 0, changed 0 settings")
	if source.log.End() != end || target.log.End() != written {
		t.Error("an import has written without need")
	}

	// The catch-up has to get past the read-only modes that it has copied.
	for _, line := range []string{
		"mode orders --unset", "register orders " + avroFile(t, "Order"), "delete orders --version 2", "mode orders --set readonly",
		"compatibility :.eu: --set none", "mode --set readonly",
	} {
		source.run(0, line)
	}
	target.says(0, "import "+source.url, "now in the source's mode READONLY")
	target.equals(source)
}

func TestImportCopiesGlobalContext(t *testing.T) {
	source, target := newTestRegistry(t), newTestRegistry(t)
	source.run(0, "register :.eu:a "+avroFile(t, "A"))
	source.run(0, "compatibility :.__GLOBAL: --set full")
	source.run(0, "mode :.__GLOBAL: --set readonly")
	target.run(0, "import "+source.url)
	for _, line := range []string{"compatibility :.eu:a", "mode :.eu:a", "compatibility a", "mode a"} {
		if got, want := target.run(0, line), source.run(0, line); got != want {
			t.Errorf("%swant %s", got, want)
		}
	}
	target.says(0, "import "+source.url, "changed 0 settings")
}

func TestImportWarnsOfDifferences(t *testing.T) {
	source, target := newTestRegistry(t), newTestRegistry(t)
	source.run(0, "register a "+avroFile(t, "A"))
	target.run(0, "import "+source.url)
	target.run(0, "delete a")
	target.says(0, "import "+source.url, "version 1 of subject a stays soft-deleted in the target")

	source.run(0, "register b "+avroFile(t, "B"))
	source.put("/config/b", `{"alias":"a"}`)
	newTestRegistry(t).says(0, "import "+source.url, "subject b is an alias of a in the source")
}

func TestImportConflicts(t *testing.T) {
	source, target := newSource(t), newTestRegistry(t)
	target.run(0, "register orders "+avroFile(t, "A"))
	target.run(0, "register b "+avroFile(t, "B"))
	target.run(0, "delete b")
	end := target.log.End()
	target.says(client.ExitFailed, "import "+source.url, "version 1 of subject orders has id 3 in the source, and id 1 in the target")
	target.says(client.ExitFailed, "import "+source.url, "id 2 is version 1 of subject z/money in the source, and another schema in the target")
	if target.log.End() != end {
		t.Error("the import has written")
	}
}

// The same text means another schema if its references lead elsewhere.
func TestImportConflictsOfReferences(t *testing.T) {
	withBill := func(context string, fields ...string) *testRegistry {
		r := newTestRegistry(t)
		r.run(0, "register "+context+"money "+avroFile(t, "Money", fields...))
		r.run(0, "register "+context+"bill --reference Money=money "+avroFile(t, "Bill", "total:Money"))
		return r
	}
	prod := withBill(":.prod:", "euros:int", "cents:int")
	prod.says(client.ExitFailed, "import "+withBill(":.dev:", "cents:int", "euros:int").url,
		"is version 1 of subject :.dev:bill in the source, and another schema in the target: version 1 of subject :.prod:bill")
	prod.says(0, "import "+withBill(":.test:", "euros:int", "cents:int").url, "imported 2 versions")

	withCart := func(references string) *testRegistry {
		r := newTestRegistry(t)
		proto := func(text string) string { return writeFile(t, "s.proto", `syntax = "proto3"; `+text) }
		r.run(0, "register common "+proto(`message Money {}`))
		r.run(0, "register address --reference common.proto=common "+proto(`import "common.proto"; message Address {}`))
		r.run(0, "register common "+proto(`message Money { int32 cents = 1; }`))
		r.run(0, "register cart "+references+proto(`import "common.proto"; import "address.proto"; message Cart { Money m = 1; }`))
		return r
	}
	const common, address = "--reference common.proto=common ", "--reference address.proto=address "
	withCart(common+address).says(client.ExitFailed, "import "+withCart(address+common).url,
		"id 4 is version 1 of subject cart in the source, and another schema in the target")
}

func TestModeImportKeepsSoftDeletedSchemas(t *testing.T) {
	r := newTestRegistry(t)
	for _, subject := range []string{"old", ":.eu:old"} {
		r.run(0, "register "+subject+" "+avroFile(t, "Old"))
		r.run(0, "delete "+subject)
	}
	r.run(0, "mode ol --set import")
	for _, scope := range []string{"", " old", " :.eu:", " :.eu:old", " --dry-run"} {
		r.says(client.ExitFailed, "mode --set import"+scope, "--force keeps them")
	}
	r.run(0, "mode --set import --force")
	r.says(0, "list --deleted", "old")
}

// After a partial import, a new schema must not take an id of the source.
func TestImportClaimsIDsFirst(t *testing.T) {
	source, target := newSource(t), newTestRegistry(t)
	var posts atomic.Int32
	target.first(func(w http.ResponseWriter, r *http.Request) bool {
		if r.Method != http.MethodPost || posts.Add(1) <= 2 {
			return false
		}
		http.Error(w, `{"error_code":42201,"message":"no"}`, http.StatusUnprocessableEntity)
		return true
	})
	target.says(client.ExitFailed, "import "+source.url, "refused 5 changes")
	target.intercept.Store(nil)
	target.says(0, "register new "+avroFile(t, "New"), "with id 7")
	target.says(0, "import "+source.url, "imported 5 versions")
}

func TestImportReservesDeletedIDs(t *testing.T) {
	source, target := newTestRegistry(t), newTestRegistry(t)
	for _, context := range []string{"", ":.eu:"} {
		source.run(0, "register "+context+"a "+avroFile(t, "A"))
		source.run(0, "register "+context+"b "+avroFile(t, "B"))
		source.run(0, "delete --permanent --execute "+context+"b")
		target.run(0, "import "+source.url)
	}
	target.says(0, "register c "+avroFile(t, "C"), "with id 3")
	target.says(0, "register :.eu:c "+avroFile(t, "C"), "with id 3")
}

func TestImportReservesIDsOfEmptyContexts(t *testing.T) {
	source, target := newTestRegistry(t), newTestRegistry(t)
	for _, context := range []string{"", ":.eu:"} {
		source.run(0, "register "+context+"a "+avroFile(t, "A"))
		source.run(0, "delete --permanent --execute "+context+"a")
	}
	target.run(0, "import "+source.url)
	target.says(0, "register c "+avroFile(t, "C"), "with id 2")
	target.says(0, "register :.eu:c "+avroFile(t, "C"), "with id 2")
}

// The source has the habits of Apicurio and Karapace, and spells its schema and metadata in its own way.
func TestImportFromOtherRegistry(t *testing.T) {
	subjects := []string{"a"}
	for i := range 999 {
		subjects = append(subjects, fmt.Sprint("without-versions-", i))
	}
	source := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch path := r.URL.Path; {
		case path == "/subjects" && r.FormValue("offset") == "1000":
			fmt.Fprint(w, `["second-page"]`)
		case path == "/subjects":
			_ = json.NewEncoder(w).Encode(subjects)
		case path == "/subjects/a/versions" && r.FormValue("deleted") == "true":
			fmt.Fprint(w, `[1]`)
		case path == "/contexts":
			fmt.Fprint(w, `[":.:"]`)
		case path == "/subjects/second-page/versions":
			fmt.Fprint(w, `[3]`)
		case path == "/subjects/second-page/versions/3":
			fmt.Fprint(w, `{"version":3,"id":40,"schema":"{\n\"type\": \"string\"}","ruleSet":null,"metadata":{"tags":{},"properties":{"a":"b"}}}`)
		case path == "/config", path == "/config/second-page" && r.FormValue("defaultToGlobal") == "true":
			fmt.Fprint(w, `{"compatibilityLevel":"FULL"}`)
		case path == "/config/second-page":
			fmt.Fprint(w, `{"compatibilityLevel":"NONE"}`)
		case strings.HasPrefix(path, "/mode/"):
			w.WriteHeader(http.StatusNoContent)
		default:
			http.Error(w, `{"error_code":40401,"message":"not found"}`, http.StatusNotFound)
		}
	}))
	defer source.Close()
	target := newTestRegistry(t)
	target.says(0, "import "+source.URL, "subject a is not copied: it is soft-deleted, and the source does not return it imported 1 version")
	target.says(0, "import "+source.URL, "imported 0 versions (1 already present), soft-deleted 0, changed 0 settings")
	target.says(0, "list", "second-page 3 40 AVRO")
	target.says(0, "compatibility second-page", "FULL (inherited)")
	target.says(0, "mode", "READWRITE")
}

// Apicurio's default level is NONE, and it reports NONE as the own level of every subject.
func TestImportLeavesLevelsInherited(t *testing.T) {
	source, target := newTestRegistry(t), newTestRegistry(t)
	source.run(0, "register a "+avroFile(t, "A"))
	source.first(func(w http.ResponseWriter, r *http.Request) bool {
		switch path := r.URL.Path; {
		case path == "/config", path == "/config/a":
			fmt.Fprint(w, `{"compatibilityLevel":"NONE"}`)
		case strings.HasPrefix(path, "/mode"), strings.HasPrefix(path, "/config"):
			http.NotFound(w, r)
		default:
			return false
		}
		return true
	})
	target.run(0, "import "+source.url)
	target.says(0, "compatibility a", "NONE (inherited)")
}

func TestImportKeepsCredentialsApart(t *testing.T) {
	source, target := newSource(t), newTestRegistry(t)
	expect := func(r *testRegistry, want string) {
		r.first(func(_ http.ResponseWriter, req *http.Request) bool {
			if got := req.Header.Get("Authorization"); got != want {
				t.Errorf("%s %s: authorization %q, want %q", req.Method, req.URL, got, want)
			}
			return false
		})
	}
	line := "import " + source.url + " --command-config " + writeFile(t, "target", "bearer.auth.token=target")
	expect(target, "Bearer target")
	expect(source, "")
	target.run(0, line)
	expect(source, "Bearer source")
	target.run(0, line+" --source-config "+writeFile(t, "source", "bearer.auth.token=source"))
}

func TestImportRefusesContextURL(t *testing.T) {
	source, target := newSource(t), newTestRegistry(t)
	target.says(client.ExitUsage, "import "+source.url+"/contexts/.eu", "the URL of the source")
	target.says(client.ExitUsage, "import "+source.url+" --registry "+target.url+"/contexts/.team", "the URL of the target")
	if target.log.End() != 0 {
		t.Errorf("the import has written:\n%s%s", target.run(0, "list"), target.run(0, "compatibility"))
	}
}
