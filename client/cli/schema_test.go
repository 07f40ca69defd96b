package cli

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"kserver/client"
	"kserver/schema/parsers"
	"kserver/schema/store"
	"kserver/schema/store/storetest"
	"kserver/security/acl"
	"kserver/web"
	"kserver/web/registry"
)

// openAccess lets everybody do everything.
type openAccess struct{}

func (openAccess) LoginRequired() bool                                          { return false }
func (openAccess) Login(context.Context, *http.Request) (web.Caller, error)     { return web.Caller{}, nil }
func (openAccess) Allowed(web.Caller, acl.Operation, acl.Resource, string) bool { return true }
func (openAccess) Authorize(web.Caller, string, acl.Operation, acl.Resource, string) bool {
	return true
}
func (openAccess) Changed(web.Caller, string, string, error) {}

// testRegistry is kserver's registry over a log in memory.
type testRegistry struct {
	t   *testing.T
	url string
	log *storetest.Log
	// intercept, if set, sees each request first, and reports whether it has answered.
	intercept atomic.Pointer[func(http.ResponseWriter, *http.Request) bool]
}

func newTestRegistry(t *testing.T) *testRegistry {
	r := &testRegistry{t: t, log: new(storetest.Log)}
	logger := slog.New(slog.DiscardHandler)
	s := store.New(store.Config{Parser: parsers.All, Log: r.log, Logger: logger})
	t.Cleanup(s.Close)
	handler := registry.New(registry.Config{Store: s, Access: openAccess{}, Logger: logger})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if first := r.intercept.Load(); first == nil || !(*first)(w, req) {
			handler.ServeHTTP(w, req)
		}
	}))
	t.Cleanup(server.Close)
	r.url = server.URL
	return r
}

func (r *testRegistry) first(do func(http.ResponseWriter, *http.Request) bool) {
	r.intercept.Store(&do)
}

// run runs a subcommand of kserver schema, and returns its output followed by its error.
func (r *testRegistry) run(exit int, line string) string {
	r.t.Helper()
	out, err := execute([]string{EnvRegistry + "=" + r.url}, strings.Split("schema "+line, " ")...)
	if err != nil {
		out += err.Error()
	}
	if exit == 0 && err != nil || exit != 0 && code(err) != exit {
		r.t.Errorf("%s: exit code %d, want %d: %s", line, code(err), exit, out)
	}
	return out
}

// says is like run, and looks for a text, regardless of the amount of white space.
func (r *testRegistry) says(exit int, line, want string) {
	r.t.Helper()
	if got := r.run(exit, line); !strings.Contains(strings.Join(strings.Fields(got), " "), want) {
		r.t.Errorf("%s:\n%s\nwant %s", line, got, want)
	}
}

func writeFile(t *testing.T, name, text string) string {
	t.Helper()
	name = filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// avroFile writes a record whose fields are name:type, or name:type:default.
func avroFile(t *testing.T, name string, fields ...string) string {
	list := []map[string]any{}
	for _, field := range fields {
		parts := strings.Split(field, ":")
		list = append(list, map[string]any{"name": parts[0], "type": parts[1]})
		if len(parts) > 2 {
			list[len(list)-1]["default"] = json.RawMessage(parts[2])
		}
	}
	text, _ := json.Marshal(map[string]any{"type": "record", "name": name, "fields": list})
	return writeFile(t, name+".avsc", string(text))
}

func TestSchemaCommands(t *testing.T) {
	r := newTestRegistry(t)
	v1, v2, bad := avroFile(t, "O", "id:long"), avroFile(t, "O", "id:long", "n:int:0"), avroFile(t, "O", "id:long", "zip:string")
	r.says(0, "list -o json", "[]")
	r.says(0, "check o "+v1, "is compatible")
	r.says(0, "register o "+v1+" --dry-run", "could get a new version")
	r.says(client.ExitNotFound, "get o", "there is no subject o")
	r.says(0, "register o "+v1, "subject o: registered version 1 with id 1")
	r.says(0, "register o "+v1, "already has the schema as version 1 with id 1")
	for _, line := range []string{"check o " + bad, "register o " + bad, "register o " + bad + " --dry-run"} {
		got := r.run(client.ExitFailed, line)
		if !strings.Contains(got, "zip") || !strings.Contains(got, "level is BACKWARD") || strings.Contains(got, "errorType") {
			t.Errorf("%s: %s", line, got)
		}
	}
	r.says(client.ExitFailed, "check o -o json "+bad, `"compatible": false`)
	r.says(0, "register o -o json "+v2, `"version": 2, "id": 2, "type": "AVRO"`)
	r.says(0, "list", "SUBJECT VERSION ID TYPE o 2 2 AVRO")
	r.says(0, "get o", `"name":"n"`)
	r.says(0, "get --id 2", `"name":"n"`)
	r.says(0, "get o --version 1", `{"type":"record","name":"O","fields":[{"name":"id","type":"long"}]}`)
	var got struct{ GUID string }
	if err := json.Unmarshal([]byte(r.run(0, "get o -o json")), &got); err != nil {
		t.Fatal(err)
	}
	r.says(0, "get --id "+got.GUID, `"name":"n"`)
	r.says(client.ExitNotFound, "get --id 9", "schema 9")

	r.says(0, "register user --reference O=o "+avroFile(t, "U", "order:O"), "with id 3")
	r.says(0, "get user -o json", `"subject": "o", "version": 2`)
	r.says(client.ExitFailed, "delete o --dry-run", "ids 3 refer to it")
	r.says(0, "delete user", "soft-deleted 1 version (1)")
	r.says(0, "list --deleted", "o 2 2 AVRO false user 1 3 AVRO true")
	r.says(0, "delete user --permanent", "nothing was deleted")
	r.says(0, "versions user --deleted", "user 1 3 AVRO true")
	r.says(0, "delete user --permanent --execute", "permanently deleted")
	r.says(0, "delete o --version latest --permanent --execute", "(2)")
	r.says(client.ExitNotFound, "delete o --version 2", "has no version 2")

	r.says(0, "compatibility o", "BACKWARD (inherited)")
	r.says(0, "compatibility o --set none --dry-run", "inherited -> NONE")
	r.says(client.ExitFailed, "check o "+bad, "zip")
	r.says(0, "compatibility o --set none -o json", `"compatibility": "NONE", "inherited": false`)
	r.says(0, "check o "+bad, "is compatible")
	r.says(0, "compatibility o --unset", "BACKWARD (inherited)")
	r.says(0, "mode --set readonly", "mode of the registry: READONLY")
	r.says(client.ExitFailed, "register o --dry-run "+v2, "READONLY")
	r.says(client.ExitFailed, "register o "+v2, "42205")
}

func TestUnusualSubjects(t *testing.T) {
	r := newTestRegistry(t)
	file := writeFile(t, "a.proto", "syntax = \"proto3\";\nmessage A {}\n")
	for _, subject := range []string{"a/b", "/a//../b/", "größe-値", "a%2Fb?c#d+e", "..", ":.ctx:a/b", "<b>\u202e"} {
		r.says(0, "register "+subject+" "+file, visible(subject)+": registered version 1")
		r.says(0, "list", visible(subject)+" 1 1 PROTOBUF")
		r.says(0, "compatibility --set full "+subject, "FULL")
		r.says(0, "get "+subject, "message A")
		r.says(0, "delete "+subject, "soft-deleted")
	}
	r.first(func(w http.ResponseWriter, _ *http.Request) bool {
		http.Error(w, `{"error_code":50001,"message":"\u001b[2J"}`, http.StatusInternalServerError)
		return true
	})
	r.says(client.ExitFailed, "list", `\x1b[2J`)
}

func TestSchemaUsage(t *testing.T) {
	r := newTestRegistry(t)
	for line, want := range map[string]string{
		"get":                           "give the subject, or --id",
		"get a --version 0":             "above 0",
		"get --id x":                    "or a GUID",
		"mode  --set readonly":          "an argument is empty",
		"mode --unset":                  "needs a subject",
		"compatibility --set some":      "give one of",
		"register a a.txt":              "give --type",
		"register a a.avsc --type xml":  "give avro",
		"list --registry ftp://u:pw@a/": "give a URL",
		"register a " + writeFile(t, "a.json", `{"type":"record","name":"A","fields":[]}`): "is an Avro schema",
	} {
		r.says(client.ExitUsage, line, want)
	}
}

func TestCutVersion(t *testing.T) {
	for text, want := range map[string]struct {
		subject string
		version int32
	}{"a": {"a", -1}, "a:2": {"a", 2}, "a:b": {"a:b", -1}, "a:2:latest": {"a:2", -1}, ":.c:7": {":.c:7", -1}, ":.c:a:7": {":.c:a", 7}} {
		if subject, version := cutVersion(text); subject != want.subject || version != want.version {
			t.Errorf("%s: %s and %d", text, subject, version)
		}
	}
}

func TestTextThatIsNotUnicodeIsRefused(t *testing.T) {
	r := newTestRegistry(t)
	r.run(0, "register gr\uFFFDe "+avroFile(t, "A"))
	r.says(client.ExitUsage, "register b --reference A=gr\xf6e:1 "+avroFile(t, "B", "a:A"), "not UTF-8")
	r.says(client.ExitUsage, "register c --reference \xf6=gr\uFFFDe:1 "+avroFile(t, "C"), "not UTF-8")
	for _, subject := range []string{"gr\xf6e", `\ud83d`} {
		r.first(func(w http.ResponseWriter, _ *http.Request) bool {
			_, _ = io.WriteString(w, `{"version":1,"id":1,"schema":"`+subject+`"}`)
			return true
		})
		r.says(client.ExitFailed, "get a", "does not answer like a schema registry")
	}
	r.says(client.ExitUsage, "get gr\xf6e", "not UTF-8") // another registry may replace the byte
}
