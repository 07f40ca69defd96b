package registry

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"kserver/schema/parsers"
	"kserver/schema/store"
	"kserver/schema/store/storetest"
	"kserver/security/acl"
	"kserver/web"
)

// fakeAccess lets admin do everything, and other users what they were granted. It accepts any password.
type fakeAccess struct {
	mu      sync.Mutex
	granted []string
	audit   []string
}

func grant(user string, op acl.Operation, kind acl.Resource, name string) string {
	return fmt.Sprint(user, " ", op, " ", kind, " ", name)
}

// allow grants an operation on topics, or on the cluster. As in Kafka, most operations imply Describe.
func (a *fakeAccess) allow(user string, op acl.Operation, names ...string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, name := range names {
		kind := acl.Topic
		if name == acl.ClusterName {
			kind = acl.Cluster
		}
		a.granted = append(a.granted, grant(user, op, kind, name))
		if op != acl.DescribeConfigs && op != acl.AlterConfigs {
			a.granted = append(a.granted, grant(user, acl.Describe, kind, name))
		}
	}
}

func (a *fakeAccess) LoginRequired() bool { return true }

func (a *fakeAccess) Login(_ context.Context, r *http.Request) (web.Caller, error) {
	switch user, _, _ := r.BasicAuth(); user {
	case "":
		return web.Caller{}, web.ErrUnauthenticated
	case "busy":
		return web.Caller{}, web.ErrBusy
	default:
		return web.Caller{Principal: user}, nil
	}
}

func (a *fakeAccess) Allowed(c web.Caller, op acl.Operation, kind acl.Resource, name string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return c.Principal == "admin" || slices.Contains(a.granted, grant(c.Principal, op, kind, name))
}

func (a *fakeAccess) Authorize(c web.Caller, request string, op acl.Operation, kind acl.Resource, name string) bool {
	allowed := a.Allowed(c, op, kind, name)
	if !allowed {
		a.record(fmt.Sprint("denied ", c.Principal, " ", request, " ", name))
	}
	return allowed
}

func (a *fakeAccess) Changed(c web.Caller, request, subject string, err error) {
	a.record(fmt.Sprint("changed ", c.Principal, " ", request, " ", subject, " ", err == nil))
}

func (a *fakeAccess) record(event string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.audit = append(a.audit, event)
}

// events returns the audit events since its last call.
func (a *fakeAccess) events() (events []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	events, a.audit = a.audit, nil
	return events
}

// fixture is one node's registry, and a user of it.
type fixture struct {
	t       testing.TB
	log     *storetest.Log
	access  *fakeAccess
	handler http.Handler
	user    string
}

func newFixture(t testing.TB) fixture {
	return fixture{t: t, log: new(storetest.Log), access: new(fakeAccess), user: "admin"}.otherNode()
}

func (f fixture) otherNode() fixture {
	logger := slog.New(slog.DiscardHandler)
	s := store.New(store.Config{Parser: parsers.All, Log: f.log, Logger: logger})
	f.t.Cleanup(s.Close)
	f.handler = New(Config{Store: s, Access: f.access, Logger: logger, ClusterID: func() string { return "c1" }, Version: "1.2.3"})
	return f
}

func (f fixture) as(user string) fixture {
	f.user = user
	return f
}

func (f fixture) serve(r *http.Request) *httptest.ResponseRecorder {
	if f.user != "" {
		r.SetBasicAuth(f.user, "secret")
	}
	w := httptest.NewRecorder()
	f.handler.ServeHTTP(w, r)
	return w
}

// send sends a request such as "GET /subjects".
func (f fixture) send(request, body string) *httptest.ResponseRecorder {
	method, target, _ := strings.Cut(request, " ")
	return f.serve(httptest.NewRequest(method, target, strings.NewReader(body)))
}

// ok returns the body of a successful response.
func (f fixture) ok(request, body string) string {
	f.t.Helper()
	w := f.send(request, body)
	if w.Code/100 != 2 {
		f.t.Fatalf("%s as %s: status %d: %s", request, f.user, w.Code, w.Body)
	}
	return w.Body.String()
}

func (f fixture) equals(request, body, want string) {
	f.t.Helper()
	if got := f.ok(request, body); got != want {
		f.t.Errorf("%s as %s:\n got %s\nwant %s", request, f.user, got, want)
	}
}

func (f fixture) contains(request, body, want string) {
	f.t.Helper()
	if got := f.ok(request, body); !strings.Contains(got, want) {
		f.t.Errorf("%s as %s:\n got %s\nwant %s in it", request, f.user, got, want)
	}
}

// fails returns the message of an error with the code.
func (f fixture) fails(request, body string, want int) string {
	f.t.Helper()
	code, message := errorOf(f.t, f.send(request, body))
	if code != want {
		f.t.Errorf("%s as %s: error %d (%s), want %d", request, f.user, code, message, want)
	}
	return message
}

// errorOf checks that a failure is Confluent's error object. For a success it returns the status and the body.
func errorOf(t testing.TB, w *httptest.ResponseRecorder) (code int, message string) {
	t.Helper()
	if w.Code/100 == 2 {
		return w.Code, w.Body.String()
	}
	var e struct {
		Code    int    `json:"error_code"`
		Message string `json:"message"`
	}
	err := json.Unmarshal(w.Body.Bytes(), &e)
	isJSON := strings.HasSuffix(w.Header().Get("Content-Type"), "json")
	if err != nil || !isJSON || e.Message == "" || e.Code != w.Code && e.Code/100 != w.Code {
		t.Fatalf("status %d, headers %v: not an error object: %s", w.Code, w.Header(), w.Body)
	}
	return e.Code, e.Message
}

// record returns an Avro record whose fields are strings with a default.
func record(name string, fields ...string) string {
	for i, field := range fields {
		fields[i] = fmt.Sprintf(`{"name":%q,"type":"string","default":""}`, field)
	}
	return fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, strings.Join(fields, ","))
}

// posting returns the body for a schema, with more members of the object.
func posting(text string, members ...string) string {
	quoted, _ := json.Marshal(text)
	return "{" + strings.Join(append(members, `"schema":`+string(quoted)), ",") + "}"
}

// referring returns the body for a record with a field of the type that version 1 of subject defines.
func referring(name, fieldType, subject string) string {
	return posting(fmt.Sprintf(`{"type":"record","name":%q,"fields":[{"name":"f","type":%q}]}`, name, fieldType),
		fmt.Sprintf(`"references":[{"name":%q,"subject":%q,"version":1}]`, fieldType, subject))
}
