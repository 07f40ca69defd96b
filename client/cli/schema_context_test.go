package cli

import (
	"net/http"
	"strings"
	"testing"

	"kserver/client"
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
