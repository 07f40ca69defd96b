package cli

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"kserver/client"
	"kserver/client/schemas"
	"kserver/schema"
)

func (r *testRegistry) put(path, body string) {
	r.t.Helper()
	request, _ := http.NewRequestWithContext(r.t.Context(), http.MethodPut, r.url+path, strings.NewReader(body))
	response, err := http.DefaultClient.Do(request)
	if err != nil || response.StatusCode != http.StatusOK {
		r.t.Fatal(response, err)
	}
	response.Body.Close()
}

// A registry that misses something in the default context answers from the subject of that name in another.
func TestSubjectsOfOtherContextsAreNotUsed(t *testing.T) {
	r := newTestRegistry(t)
	v1, v2 := avroFile(t, "O"), avroFile(t, "O", "n:int:0")
	r.run(0, "register other "+avroFile(t, "Other"))
	r.run(0, "register :.team:o "+v1)
	r.run(0, "register :.team:o "+v2)
	r.says(client.ExitNotFound, "get o", "only :.team:o")
	r.says(client.ExitNotFound, "register user --reference O=o "+avroFile(t, "U", "o:O"), "only :.team:o")
	r.says(0, "register o --dry-run "+v1, "could get a new version")
	r.says(0, "register o "+v1, "registered version 1 with id 2")
	r.says(client.ExitNotFound, "get o --version 2", "only :.team:o")
	r.says(0, "register o "+v2, "registered version 2 with id 3")
	r.run(0, "delete o")
	r.says(0, "list o --deleted", "o 2 3 AVRO true")

	r.put("/config/o", `{"alias":":.team:o"}`)
	r.says(0, "get o -o json", `"subject": ":.team:o", "version": 2, "id": 2`)
	r.says(0, "register o "+v1, "already has the schema as version 1 with id 1")
}

func TestContextURL(t *testing.T) {
	r := newTestRegistry(t)
	team := &testRegistry{t: t, url: r.url + "/contexts/.team/"}
	r.run(0, "register money "+avroFile(t, "Money", "a:int"))
	r.run(0, "register money "+avroFile(t, "Money", "a:int", "b:int:0"))
	team.says(0, "register money "+avroFile(t, "Money", "c:int"), "subject :.team:money: registered version 1 with id 1")
	team.says(0, "list", "TYPE :.team:money 1 1 AVRO")
	team.says(0, "list mon", "TYPE :.team:money 1 1 AVRO")
	team.says(0, "list :.:", "TYPE money 2 2 AVRO")
	team.says(0, "versions :.:money", "money 1 1 AVRO money 2 2 AVRO")
	team.says(0, "get --id 1", `"name":"c"`)
	team.run(0, "register order --reference Money=:.:money "+avroFile(t, "Order", "price:Money"))
	team.says(0, "get order -o json", `"subject": ":.:money", "version": 2`)
	team.says(0, "compatibility --set full", "compatibility of context .team: FULL")
	team.says(0, "delete money", "subject :.team:money: soft-deleted")
	r.says(0, "compatibility", "BACKWARD")
	r.says(0, "list --registry "+r.url+"/contexts/.", "TYPE money 2 2 AVRO")
	r.says(client.ExitUsage, "list --registry "+r.url+","+team.url, "same context")
}

// The subject selects another context, which the user may not see.
func TestDeniedIDIsNotTakenFromDefaultContext(t *testing.T) {
	r := newTestRegistry(t)
	r.run(0, "register other "+avroFile(t, "Other"))
	r.first(func(w http.ResponseWriter, req *http.Request) bool {
		if req.FormValue("subject") == "" {
			return false
		}
		http.Error(w, `{"error_code":40301,"message":"denied"}`, http.StatusForbidden)
		return true
	})
	urls, _ := schemas.ParseURLs(r.url)
	c, err := schemas.New(schemas.Config{URLs: urls, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	text, err := c.NewDecoder().Decode(t.Context(), schema.ID{Number: 1}, "orders-value", "", nil)
	if !errors.As(err, new(schemas.DataError)) {
		t.Errorf("decoded as %s: %v", text, err)
	}
}
