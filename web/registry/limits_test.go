package registry

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kserver/internal/testkit/fuzzing"
	"kserver/internal/testkit/heaptest"
	"kserver/schema/catalog"
	"kserver/schema/parsers"
	"kserver/schema/store"
	"kserver/web"
)

func (f fixture) limits() *limits { return f.handler.(*server).limits }

// request returns a request of the fixture's user that has logged in.
func (f fixture) request() *request {
	r := &request{server: f.handler.(*server), ctx: context.Background(), caller: web.Caller{Principal: f.user}}
	r.join()
	return r
}

// leaveMemory reserves all but size bytes for other users, until release is called.
func (f fixture) leaveMemory(size int) (release func()) {
	a, b := f.as("a").request(), f.as("b").request()
	if a.hold(freeBytes+maxHeldBytes/2) != nil || b.hold(freeBytes+maxHeldBytes/2-size) != nil {
		f.t.Fatal("the memory is in use")
	}
	return func() { a.leave(); b.leave() }
}

func (f fixture) checkNothingIsHeld() {
	f.t.Helper()
	synctest.Wait()
	if l := f.limits(); l.total.held != 0 || len(l.shares)+len(l.total.slots[parsing])+len(l.total.slots[reading]) != 0 {
		f.t.Errorf("still in use: %+v", l)
	}
}

// stalledClient reads nothing until its channel is closed.
type stalledClient struct {
	http.ResponseWriter
	resume chan struct{}
}

func (c stalledClient) Write(b []byte) (int, error) {
	<-c.resume
	runtime.KeepAlive(b)
	return len(b), nil
}

// stall sends a request n times, and reads the responses when resume is closed.
func (f fixture) stall(n int, request, body string, resume chan struct{}) {
	method, target, _ := strings.Cut(request, " ")
	for range n {
		r := httptest.NewRequest(method, target, strings.NewReader(body))
		r.SetBasicAuth(f.user, "")
		go f.handler.ServeHTTP(stalledClient{httptest.NewRecorder(), resume}, r)
		synctest.Wait()
	}
}

// stalledLog appends nothing until its channel is closed.
type stalledLog struct {
	store.Log
	resume chan struct{}
}

func (l stalledLog) Append(ctx context.Context, at store.Position, records []catalog.Record) error {
	<-l.resume
	return l.Log.Append(ctx, at, records)
}

func largeSchema(size int) string {
	return posting(`{"type":"fixed","name":"F","size":1,"doc":"` + strings.Repeat("x", size) + `"}`)
}

// numbered repeats a format with the numbers below n.
func numbered(format string, n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format, i)
	}
	return b.String()
}

// Whatever a request keeps while it waits is small, or counted.
func TestWaitingRequestsAreBounded(t *testing.T) {
	const clients, large, left = 20, 200 << 10, 512 << 10
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.ok("POST /subjects/large/versions", largeSchema(large))
		f.ok("POST /subjects/small/versions", posting(`"int"`))
		for i := range 3000 {
			_, records, _ := catalog.New(parsers.All).Register(catalog.Request{Subject: fmt.Sprint("s", i), Text: `"long"`})
			records[0].Value = []byte(strings.Replace(string(records[0].Value), `"id":1`, `"id":3`, 1))
			f.log.Add(records...)
		}
		for _, c := range []struct{ name, request, body string }{
			{"response", "GET /schemas/ids/1", ""},
			{"text", "GET /schemas/ids/1/schema", ""},
			{"list of schemas", "GET /schemas", ""},
			{"list of uses", "GET /schemas/ids/3/versions", ""},
			{"list of subjects", "GET /schemas/ids/3/subjects", ""},
			{"decoded schema", "POST /compatibility/subjects/small/versions", largeSchema(large)},
			{"decoded config", "PUT /config/small", "{" + numbered(`"%x":0,`, 3000) + `"":0}`},
			{"query", "GET /schemas/ids/2?" + numbered("%x&", 3000), ""},
			{"error", "POST /subjects/small", posting(`"int"`, `"ruleSet":{"domainRules":[{"type":"T","kind":"K","name":"`+
				strings.Repeat(`\u0001`, 20_000)+`"}]}`)},
			{"planned records", "POST /subjects/large/versions", `{"metadata":{"properties":{"k":"v"}}}`},
		} {
			resume, logger := make(chan struct{}), slog.New(slog.DiscardHandler)
			s := store.New(store.Config{Parser: parsers.All, Log: stalledLog{f.log, resume}})
			f.handler = New(Config{Store: s, Access: f.access, Logger: logger})
			f.ok("POST /compatibility/subjects/large/versions", largeSchema(large)) // loads the log, and fills the cache
			release, before := f.leaveMemory(left), heaptest.InUse()
			f.stall(clients, c.request, c.body, resume)
			if grown := heaptest.InUse() - before; grown > 2*left+clients*freeBytes {
				t.Errorf("%s: %d clients hold %d KiB", c.name, clients, grown>>10)
			}
			f.ok("GET /schemas/ids/2", "")
			f.ok("POST /subjects/small/versions", posting(`"int"`))
			close(resume)
			release()
			f.checkNothingIsHeld()
			s.Close()
		}
	})
}

func TestWithoutMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, large := newFixture(t), largeSchema(2*freeBytes)
		f.ok("POST /subjects/a/versions", largeSchema(chunkBytes))
		f.ok("POST /subjects/large/versions", large)
		release := f.leaveMemory(0)
		f.fails("POST /subjects/large", large, 503)
		f.fails("GET /schemas/ids/2", "", 503)
		f.fails("GET /schemas?subjectPrefix=large", "", 503)
		f.fails("POST /subjects/large/versions", `{"metadata":{"properties":{"k":"v"}}}`, 503)
		f.equals("GET /subjects/large/versions", "", "[1]")
		f.ok("POST /subjects/b/versions", largeSchema(4<<10))
		func() {
			defer func() {
				if cause := recover(); cause != http.ErrAbortHandler {
					t.Errorf("a list is not broken off: %v", cause)
				}
			}()
			f.send("GET /schemas", "")
		}()
		release()
		f.contains("GET /schemas", "", `"subject":"large"`)
		f.checkNothingIsHeld()
	})
}

func TestBodiesAreCountedAsTheyArrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, large := newFixture(t), largeSchema(200<<10)
		release := f.leaveMemory(1 << 20)
		body, w := io.Pipe()
		r := httptest.NewRequest(post, "/subjects/a", body)
		r.ContentLength = 1 << 20
		go f.serve(r)
		synctest.Wait()
		f.ok("POST /subjects/a/versions", large)
		must(io.WriteString(w, strings.Repeat(" ", 1<<20-1)))
		f.fails("POST /subjects/a", large, 503)
		_ = w.Close()
		release()

		endless := httptest.NewRequest(put, "/config", io.MultiReader(strings.NewReader(strings.Repeat(" ", maxBody+1))))
		endless.Trailer = http.Header{"A": nil}
		if code, message := errorOf(t, f.serve(endless)); code != 413 || endless.Trailer != nil {
			t.Errorf("a long body without a length: %d %s, trailer %v", code, message, endless.Trailer)
		}
		f.checkNothingIsHeld()
	})
}

func TestOneCallerLeavesMemory(t *testing.T) {
	f := newFixture(t)
	first, second := f.as("greedy").request(), f.as("greedy").request()
	if err := first.hold(2 * maxHeldBytes); err != nil {
		t.Errorf("a request that is alone: %v", err)
	}
	if first.hold(freeBytes+maxHeldBytes/2) != nil || second.hold(freeBytes+1) == nil {
		t.Error("a caller does not get exactly half")
	}
	f.ok("POST /subjects/a/versions", largeSchema(2*freeBytes))
}

func TestSlotsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.ok("POST /subjects/a/versions", posting(`"int"`))
		fill := func(w work) {
			for slots := f.limits().total.slots[w]; len(slots) < cap(slots); {
				slots <- struct{}{}
			}
		}
		fill(parsing)
		f.fails("POST /subjects/a", posting(`"int"`), 503)
		f.fails("GET /schemas/ids/1?format=resolved", "", 503)
		f.ok("GET /schemas/ids/1", "")
		fill(reading)
		f.fails("GET /subjects/a/versions/1", "", 503)
		f.fails("DELETE /subjects/a", "", 503)
	})
}

func TestOneCallerLeavesASlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, resume := newFixture(t), make(chan struct{})
		defer close(resume)
		for i := range 1000 {
			go f.as("greedy").request().inSlot(work(i%2), func() error { <-resume; return nil })
		}
		synctest.Wait()
		f.ok("POST /subjects/a/versions", posting(`"int"`))
		f.ok("GET /subjects", "")
	})
}

func TestStalledClientsHaveNoSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, resume := newFixture(t), make(chan struct{})
		defer close(resume)
		f.stall(cap(f.limits().total.slots[parsing]), "POST /subjects/a/versions", largeSchema(chunkBytes), resume)
		f.stall(cap(f.limits().total.slots[reading]), "GET /schemas", "", resume)
		f.ok("POST /subjects/b/versions", posting(`"long"`))
		f.ok("GET /schemas", "")
	})
}

func TestCountsAreCheckedBeforeAllocating(t *testing.T) {
	f := newFixture(t)
	for _, c := range []struct {
		request, body string
		code          int
	}{
		{"POST /subjects/a/versions", posting(`"int"`, `"references":[`+strings.Repeat("{},", 50_000)+"{}]"), catalog.InvalidSchema},
		{"PUT /config", "{" + numbered(`"%x":0,`, 20_000) + `"":0}`, catalog.InvalidConfig},
		{"GET /subjects?" + numbered("%x&", 9000), "", 400},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		f.fails(c.request, c.body, c.code)
		runtime.ReadMemStats(&after)
		if allocated, sent := int(after.TotalAlloc-before.TotalAlloc), len(c.request)+len(c.body); allocated > 10*sent {
			t.Errorf("%.20s: %d bytes were allocated for %d", c.request, allocated, sent)
		}
	}
}

func TestErrorMessagesAreShort(t *testing.T) {
	f := newFixture(t)
	for _, limit := range []int{maxMessageBytes, minMessageBytes} {
		w, r := httptest.NewRecorder(), f.request()
		w.Header().Set("Content-Type", contentType(""))
		r.refuse(w, refusal(http.StatusBadRequest, "x%s", strings.Repeat("é", 1<<20)))
		if _, message := errorOf(t, w); len(message) != limit+2 || !strings.HasSuffix(message, "é...") {
			t.Errorf("the message has %d bytes, and ends with %q", len(message), message[len(message)-8:])
		}
		if r.leave(); limit == maxMessageBytes {
			f.leaveMemory(0)
		}
	}
}

func TestSortedPagesAreCounted(t *testing.T) {
	r := newFixture(t).request()
	descending := func(yield func(int32) bool) {
		for i := int32(100_000); i > 0 && yield(i/2); i-- {
		}
	}
	r.limit = 3
	l := sortedPage(r, descending, func(a, b int32) int { return int(a - b) })
	if err := r.prepare(l, nil); err != nil || r.held+freeBytes < 400_000 {
		t.Errorf("%d bytes are counted: %v", r.held, err)
	}
	w := httptest.NewRecorder()
	if r.respond(t.Context(), w); w.Body.String() != "[0,1,2]" {
		t.Errorf("got %s", w.Body)
	}
}

// The records of a deletion are much larger than its request and its response.
func TestPlannedRecordsAreCounted(t *testing.T) {
	f, subject := newFixture(t), "/subjects/"+strings.Repeat("s", 4000)
	f.ok("PUT /config", `{"compatibility":"NONE"}`)
	for i := range 20 {
		f.ok("POST "+subject+"/versions", posting(record(fmt.Sprint("R", i))))
	}
	f.ok("DELETE "+subject, "")
	release := f.leaveMemory(0)
	if w := f.send("DELETE "+subject+"?permanent=true", ""); w.Code != 503 {
		t.Errorf("status %d", w.Code)
	}
	release()
	f.ok("DELETE "+subject+"?permanent=true", "")
}

// A list must not encode the versions that it leaves out: it holds its slot until it has something to send.
func TestSkippedVersionsCostLittle(t *testing.T) {
	f := newFixture(t)
	doc := strings.Repeat("x", 100<<10)
	for i := range 50 {
		f.ok(fmt.Sprintf("POST /subjects/s%d/versions", i),
			posting(`"int"`, `"ruleSet":{"domainRules":[{"name":"n","type":"CEL","doc":"`+doc+`"}]}`))
	}
	fuzzing.Bounded(t, 1<<20, func() {
		f.equals("GET /schemas?offset=50", "", "[]")
		f.equals("GET /schemas?ruleType=other", "", "[]")
		f.as("stranger").equals("GET /schemas", "", "[]")
	})
}

// deadlineClient reads nothing, and closes its channel when a write deadline is set.
type deadlineClient struct{ stalledClient }

func (c deadlineClient) SetWriteDeadline(time.Time) error {
	close(c.resume)
	return nil
}

// An unread list keeps its catalog, and with it the schemas that are deleted meanwhile.
func TestStaleListIsBrokenOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		client := deadlineClient{stalledClient{httptest.NewRecorder(), make(chan struct{})}}
		r := httptest.NewRequest(http.MethodGet, "/schemas", nil)
		r.SetBasicAuth(f.user, "")
		go f.handler.ServeHTTP(client, r)
		synctest.Wait()
		key := []byte(`{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}`)
		brokenOffAfter := func(bytes int) bool {
			records := []catalog.Record{{Key: key, Value: fmt.Appendf(nil, `{"id":1,"schema":"%s"}`, strings.Repeat("x", bytes))}, {Key: key}}
			f.log.Add(records...)
			time.Sleep(2 * time.Second)
			select {
			case <-client.resume:
				return true
			default:
				return false
			}
		}
		if early, late := brokenOffAfter(1000), brokenOffAfter(maxStaleBytes); early || !late {
			t.Fatalf("broken off after a small deletion: %v; after a large one: %v", early, late)
		}
	})
}
