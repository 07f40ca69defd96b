package store_test

import (
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kserver/schema"
	"kserver/schema/catalog"
	"kserver/schema/parsers"
	"kserver/schema/store"
	"kserver/schema/store/storetest"
)

func open(t *testing.T, config store.Config) *store.Store {
	config.Parser = parsers.All
	s := store.New(config)
	t.Cleanup(s.Close)
	return s
}

// text returns the nth of a series of schemas that are all compatible, in its stored form.
func text(n int) string { return fmt.Sprintf(`{"type":"record","name":"R","doc":"%d","fields":[]}`, n) }

func register(s *store.Store, subject string, n int) (v catalog.Version, err error) {
	err = s.Change(context.Background(), func(c *catalog.Catalog) (records []catalog.Record, err error) {
		v, records, err = c.Register(catalog.Request{Subject: subject, Text: text(n)})
		return records, err
	})
	return v, err
}

func mustRegister(t *testing.T, s *store.Store, subject string, n int) catalog.Version {
	t.Helper()
	v, err := register(s, subject, n)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func deleteSubject(s *store.Store, subject string, permanent bool) (versions []int32, err error) {
	err = s.Change(context.Background(), func(c *catalog.Catalog) (records []catalog.Record, err error) {
		versions, records, err = c.DeleteSubject(subject, permanent)
		return records, err
	})
	return versions, err
}

func hasID(id int32) func(*catalog.Catalog) error {
	return func(c *catalog.Catalog) error {
		_, err := c.ByID(id, "")
		return err
	}
}

func versions(t *testing.T, s *store.Store) (all []catalog.Version) {
	t.Helper()
	if err := s.View(t.Context(), func(c *catalog.Catalog) error {
		all = slices.Collect(c.Schemas(":*:", catalog.WithDeleted, false))
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return all
}

// distant is a log with a delay in each direction.
type distant struct {
	store.Log
	delay func() time.Duration
}

func (d distant) Read(ctx context.Context, from store.Position, wait time.Duration) (store.Records, store.Position, int64, error) {
	time.Sleep(d.delay())
	defer func() { time.Sleep(d.delay()) }()
	return d.Log.Read(ctx, from, wait)
}

func (d distant) Append(ctx context.Context, at store.Position, records []catalog.Record) error {
	time.Sleep(d.delay())
	defer func() { time.Sleep(d.delay()) }()
	return d.Log.Append(ctx, at, records)
}

func always(d time.Duration) func() time.Duration { return func() time.Duration { return d } }

// Clients on three nodes register and delete, while appends fail, the log is compacted, and nodes restart.
func TestConcurrentChanges(t *testing.T) {
	for seed := range uint64(10) {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { concurrentChanges(t, seed) }) })
	}
}

func concurrentChanges(t *testing.T, seed uint64) {
	var mu sync.Mutex // guards random, schemaOf and kept
	random := rand.New(rand.NewPCG(seed, 0))
	pick := func(n int) int {
		mu.Lock()
		defer mu.Unlock()
		return random.IntN(n)
	}
	log := &storetest.Log{MaxReadRecords: 5, MaxBatchBytes: 300}
	log.Fault = func() storetest.Fault { return storetest.Fault(max(0, pick(12)-8)) }
	start := func() *store.Store {
		return open(t, store.Config{Log: distant{log, func() time.Duration { return time.Duration(pick(3000)) * time.Microsecond }}})
	}
	var nodes [3]atomic.Pointer[store.Store]
	for i := range nodes {
		nodes[i].Store(start())
	}
	node := func() *store.Store { return nodes[pick(len(nodes))].Load() }

	schemaOf := map[int32]string{}
	var kept []catalog.Version
	var clients sync.WaitGroup
	for range 5 {
		clients.Go(func() {
			for range 30 {
				subject := []string{"kept-a", "kept-b", "deleted-a", "deleted-b"}[pick(4)]
				v, err := register(node(), subject, pick(200))
				if errors.Is(err, store.ErrClosed) {
					continue
				} else if err != nil {
					t.Error(err)
					return
				}
				isKept := strings.HasPrefix(subject, "kept")
				mu.Lock()
				if other, ok := schemaOf[v.ID]; ok && other != v.Text {
					t.Errorf("id %d was given to %s and to %s", v.ID, other, v.Text)
				}
				if schemaOf[v.ID] = v.Text; isKept {
					kept = append(kept, v)
				}
				mu.Unlock()
				if isKept {
					if err := node().View(t.Context(), hasID(v.ID)); err != nil && !errors.Is(err, store.ErrClosed) {
						t.Errorf("a client does not read its write: %v", err)
					}
				} else if pick(2) == 0 {
					_, _ = deleteSubject(node(), subject, false) // other clients interfere
					_, _ = deleteSubject(node(), subject, true)
				}
			}
		})
	}
	for range 40 {
		time.Sleep(time.Duration(pick(300)) * time.Millisecond)
		log.Compact(min(nodes[0].Load().Stats().Offset, nodes[1].Load().Stats().Offset, nodes[2].Load().Stats().Offset))
		if pick(2) == 0 {
			nodes[pick(len(nodes))].Swap(start()).Close()
		}
	}
	clients.Wait()

	before := versions(t, node())
	log.Compact(log.End())
	fresh := start()
	after := versions(t, fresh)
	if fmt.Sprint(before) != fmt.Sprint(after) {
		t.Errorf("compaction has changed\n%v\nto\n%v", before, after)
	}
	for _, v := range kept {
		if !slices.ContainsFunc(after, func(w catalog.Version) bool { return fmt.Sprint(v) == fmt.Sprint(w) }) {
			t.Errorf("%v was acknowledged, and is lost", v)
		}
	}
	if v := mustRegister(t, fresh, "last", 1000); schemaOf[v.ID] != "" || len(kept) < 30 {
		t.Errorf("id %d is given again, or too few versions were registered: %d", v.ID, len(kept))
	}
}

func TestHardDeleteKeepsIDsUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 300
		log := &storetest.Log{MaxBatchBytes: 1000}
		s := open(t, store.Config{Log: log})
		for n := range count {
			mustRegister(t, s, "a", n)
		}
		for _, permanent := range []bool{false, true} { // the tombstones need many batches
			if deleted, err := deleteSubject(s, "a", permanent); err != nil || len(deleted) != count {
				t.Fatalf("deleted %d versions: %v", len(deleted), err)
			}
		}
		log.Compact(log.End())
		if v := mustRegister(t, open(t, store.Config{Log: log}), "a", 0); v.ID != count+1 || v.Version != 1 {
			t.Errorf("version %d has id %d", v.Version, v.ID)
		}
	})
}

// A delete whose answer was lost is a success, not "already deleted".
func TestLostAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &storetest.Log{Fault: func() storetest.Fault { return storetest.LostAnswer }}
		s := open(t, store.Config{Log: log})
		mustRegister(t, s, "a", 1)
		if _, err := deleteSubject(s, "a", false); err != nil || log.End() != 2 {
			t.Errorf("the log has %d records: %v", log.End(), err)
		}
	})
}

func TestLostRecordsKeepIDsUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, lines := new(storetest.Log), new(strings.Builder)
		s := open(t, store.Config{Log: log, Logger: slog.New(slog.NewTextHandler(lines, nil))})
		for n := range 3 {
			mustRegister(t, s, "a", n)
		}
		log.Truncate(1)
		time.Sleep(time.Second)
		if stats := s.Stats(); stats.Reloads != 1 || stats.Versions != 1 {
			t.Errorf("after the loss: %+v", stats)
		}
		s.Close()
		if v := mustRegister(t, open(t, store.Config{Log: log}), "b", 7); v.ID != 4 {
			t.Errorf("a node that never saw the lost ids gives id %d", v.ID)
		}
		if !strings.Contains(lines.String(), "has lost schemas") {
			t.Errorf("the loss is not logged:\n%s", lines)
		}
	})
}

func TestWithoutLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := new(storetest.Log)
		s := open(t, store.Config{Log: log})
		mustRegister(t, s, "a", 1)
		log.SetDown(true)
		began := time.Now()
		mustRegister(t, s, "a", 1)
		if err := s.ViewKnown(t.Context(), hasID(1)); err != nil || time.Since(began) > 0 {
			t.Errorf("a known id after %v: %v", time.Since(began), err)
		}
		_, changeErr := register(s, "a", 2)
		for _, err := range []error{s.ViewKnown(t.Context(), hasID(2)), s.View(t.Context(), hasID(1)), changeErr} {
			if !errors.Is(err, store.ErrNoLeader) {
				t.Errorf("got %v, want ErrNoLeader", err)
			}
		}
		time.AfterFunc(time.Second, func() { log.SetDown(false) })
		mustRegister(t, s, "a", 2)
	})
}

// A registration is not acknowledged from a catalog that lacks the deletion of its version.
func TestRegistrationAfterDeletionAndOutage(t *testing.T) {
	t.Run("the outage has ended", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			log := new(storetest.Log)
			s := open(t, store.Config{Log: log})
			mustRegister(t, s, "a", 1)
			log.SetDown(true)
			time.Sleep(10*time.Second + time.Millisecond) // until just after a retry of the store
			log.SetDown(false)
			if _, err := deleteSubject(open(t, store.Config{Log: log}), "a", false); err != nil {
				t.Fatal(err)
			}
			if v := mustRegister(t, s, "a", 1); v.Version != 2 {
				t.Errorf("got version %d, which is deleted", v.Version)
			}
		})
	})
	t.Run("the node has not read its own deletion", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			var down atomic.Bool
			log := new(storetest.Log)
			s := open(t, store.Config{Log: unreadable{log, &down}})
			mustRegister(t, s, "a", 1)
			log.Fault = func() storetest.Fault {
				down.Store(true)
				return storetest.None
			}
			if _, err := deleteSubject(s, "a", false); err != nil {
				t.Fatal(err)
			}
			if v, err := register(s, "a", 1); !errors.Is(err, store.ErrNoLeader) {
				t.Errorf("got version %d and %v, want ErrNoLeader", v.Version, err)
			}
		})
	})
}

// unreadable is a log whose reads fail if they end while down is set.
type unreadable struct {
	store.Log
	down *atomic.Bool
}

func (u unreadable) Read(ctx context.Context, from store.Position, wait time.Duration) (store.Records, store.Position, int64, error) {
	records, next, end, err := u.Log.Read(ctx, from, wait)
	if u.down.Load() {
		return nil, from, 0, store.ErrNoLeader
	}
	return records, next, end, err
}

// A leader that does not answer delays only the first request for a known schema.
func TestSilentLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var delay atomic.Int64
		s := open(t, store.Config{Log: distant{new(storetest.Log), func() time.Duration { return time.Duration(delay.Load()) }}})
		mustRegister(t, s, "a", 1)
		delay.Store(int64(time.Minute))
		began := time.Now()
		for range 10 {
			if err := s.ViewKnown(t.Context(), hasID(1)); err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(began); took > time.Second {
			t.Errorf("took %v", took)
		}
	})
}

func TestExpiredTombstonesAreNotMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := new(storetest.Log)
		link := &severable{Log: log}
		near, far := open(t, store.Config{Log: log}), open(t, store.Config{Log: link})
		mustRegister(t, far, "a", 1)
		link.cut.Store(true)
		time.Sleep(time.Minute)
		for _, permanent := range []bool{false, true} {
			if _, err := deleteSubject(near, "a", permanent); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(90 * time.Minute)
		log.Compact(log.End())
		link.cut.Store(false)
		if left := versions(t, far); len(left) > 0 {
			t.Errorf("still there: %v", left)
		}
	})
}

type severable struct {
	store.Log
	cut atomic.Bool
}

func (s *severable) Read(ctx context.Context, from store.Position, wait time.Duration) (store.Records, store.Position, int64, error) {
	if s.cut.Load() {
		return nil, from, 0, store.ErrNoLeader
	}
	return s.Log.Read(ctx, from, wait)
}

func TestBusyNodesDoNotStarveADistantOne(t *testing.T) {
	for _, busyNodes := range []int{1, 2} {
		synctest.Test(t, func(t *testing.T) {
			log := new(storetest.Log)
			var done atomic.Bool
			var serial atomic.Int64
			var clients sync.WaitGroup
			defer clients.Wait()
			defer done.Store(true)
			for range busyNodes {
				busy := open(t, store.Config{Log: distant{log, always(2 * time.Millisecond)}})
				for range 3 {
					clients.Go(func() {
						for !done.Load() {
							n := int(serial.Add(1))
							if _, err := register(busy, fmt.Sprint("busy", n), n); err != nil {
								t.Error(err)
							}
						}
					})
				}
			}
			far := open(t, store.Config{Log: distant{log, always(10 * time.Millisecond)}})
			for n := range 3 {
				began := time.Now()
				mustRegister(t, far, "far", -n)
				if took := time.Since(began); took > 3*time.Second {
					t.Errorf("beside %d busy nodes, a change took %v", busyNodes, took)
				}
			}
		})
	}
}

func TestLimits(t *testing.T) {
	// The race detector can crash under synctest (go.dev/issue/78156). Keep this test's thousand timers on one thread.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) {
		if _, err := register(open(t, store.Config{Log: &storetest.Log{MaxBatchBytes: 50}}), "a", 1); !errors.Is(err, store.ErrTooLarge) {
			t.Errorf("got %v, want ErrTooLarge", err)
		}

		log := new(storetest.Log)
		large := open(t, store.Config{Log: log})
		for n := range 10 {
			mustRegister(t, large, "a", n)
		}
		small := open(t, store.Config{Log: log, MaxBytes: 1000})
		if _, err := register(small, "b", 10); err == nil || !strings.Contains(err.Error(), "full") || len(versions(t, small)) != 10 {
			t.Errorf("a full registry: %v", err)
		}
		for _, permanent := range []bool{false, true} {
			if _, err := deleteSubject(small, "a", permanent); err != nil {
				t.Fatal(err)
			}
		}
		mustRegister(t, small, "b", 10)

		stuck := open(t, store.Config{Log: &storetest.Log{Fault: func() storetest.Fault { return storetest.NoLeader }}})
		var busy atomic.Int32
		var clients sync.WaitGroup
		for range 1030 {
			clients.Go(func() {
				if _, err := register(stuck, "a", 1); errors.Is(err, store.ErrBusy) {
					busy.Add(1)
				}
			})
		}
		clients.Wait()
		if busy.Load() != 6 || stuck.Stats().Refused != 6 {
			t.Errorf("%d changes were refused: %+v", busy.Load(), stuck.Stats())
		}
	})
}

// Any producer with access to the topic can fill it. A broker then serves what it has, and does not run out of memory.
func TestLogBeyondTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := new(storetest.Log)
		s := open(t, store.Config{Log: log, MaxBytes: 4 << 20})
		known := mustRegister(t, s, "a", 1)
		var records []catalog.Record
		for id := 2; id < 12; id++ {
			records = append(records, catalog.Record{
				Key:   fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":"b","version":%d}`, id),
				Value: fmt.Appendf(nil, `{"id":%d,"schema":"%*d"}`, id, 1_000_000, id),
			})
		}
		log.Add(records...)
		if _, err := register(s, "a", 2); err == nil || !strings.Contains(err.Error(), "schema.registry.max.bytes") {
			t.Errorf("a change without all of the log: %v", err)
		}
		if err := s.ViewKnown(t.Context(), hasID(known.ID)); err != nil {
			t.Error(err)
		}
		if v := mustRegister(t, open(t, store.Config{Log: log, MaxBytes: 12 << 20}), "a", 2); v.ID != 12 {
			t.Errorf("with a higher limit, the next id is %d", v.ID)
		}
	})
}

// largest is a log that remembers the size of its largest append.
type largest struct {
	store.Log
	bytes int
}

func (l *largest) Append(ctx context.Context, at store.Position, records []catalog.Record) error {
	bytes := 0
	for _, r := range records {
		bytes += len(r.Key) + len(r.Value)
	}
	l.bytes = max(l.bytes, bytes)
	return l.Log.Append(ctx, at, records)
}

func TestLargeChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tombstone := catalog.Record{Key: fmt.Appendf(nil, `{"keytype":"NOOP","subject":"%*d"}`, 50_000, 1)}
		plan := func(*catalog.Catalog) ([]catalog.Record, error) {
			return slices.Repeat([]catalog.Record{tombstone}, 60), nil
		}
		inner := new(storetest.Log)
		log := &largest{Log: inner}
		if err := open(t, store.Config{Log: log}).Change(t.Context(), plan); err != nil || inner.End() != 60 || log.bytes > 1<<20 {
			t.Errorf("%d records in appends of up to %d bytes: %v", inner.End(), log.bytes, err)
		}

		stuck := open(t, store.Config{Log: &storetest.Log{Fault: func() storetest.Fault { return storetest.NoLeader }}})
		var clients sync.WaitGroup
		for range 25 {
			clients.Go(func() { _ = stuck.Change(t.Context(), plan) })
		}
		if clients.Wait(); stuck.Stats().Refused != 3 {
			t.Errorf("of 25 changes of 3 MB, %d were refused", stuck.Stats().Refused)
		}
	})
}

func TestForeignRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, lines := new(storetest.Log), new(strings.Builder)
		for _, subject := range []string{"a", "b"} {
			key := `{"subject":"` + subject + `","version":1,"keytype":"SCHEMA"}`
			log.Add(catalog.Record{Value: []byte("hello")})
			log.Add(catalog.Record{Key: []byte(key), Value: []byte(`{"id":1,"schema":"` + subject + `"}`)})
		}
		log.Add(catalog.Record{Key: []byte(`{"keytype":"MODE","subject":"a"}`), Value: []byte(`{"mode":"READONLY"}`)})
		log.Add(catalog.Record{Key: []byte(`{"keytype":"MODE","subject":"a","magic":0}`)})
		s := open(t, store.Config{Log: log, Logger: slog.New(slog.NewTextHandler(lines, nil))})
		if s.Stats().Started {
			t.Error("the store has started before its first use")
		}
		mustRegister(t, s, "c", 1)
		s.Close()
		stats, logged := s.Stats(), lines.String()
		if stats.ForeignRecords != 2 || stats.IDConflicts != 1 ||
			strings.Count(logged, "skipping") != 1 || strings.Count(logged, "several") != 1 {
			t.Errorf("%+v\n%s", stats, logged)
		}
		log.Compact(log.End())
		for _, r := range log.Records() {
			if strings.Contains(string(r.Key), "MODE") {
				t.Errorf("the deleted mode has come back: %s %s", r.Key, r.Value)
			}
		}
	})
}

func TestCheckAndResolve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := new(storetest.Log)
		writer := open(t, store.Config{Log: log})
		for n, subject := range []string{"t-value", "t-key", "R", "t-R", "gone-value"} {
			mustRegister(t, writer, subject, n)
		}
		inContext := mustRegister(t, writer, ":.c:t-value", 9)
		if _, err := deleteSubject(writer, "gone-value", false); err != nil {
			t.Fatal(err)
		}
		guid := schema.GUID(md5.Sum([]byte(inContext.Text)))
		for _, c := range []struct {
			id      schema.ID
			subject store.Subject
			want    store.Verdict
		}{
			{schema.ID{Number: 1}, store.Subject{Topic: "t"}, store.Valid},
			{schema.ID{Number: 2}, store.Subject{Topic: "t"}, store.Invalid},
			{schema.ID{Number: 2}, store.Subject{Topic: "t", Key: true}, store.Valid},
			{schema.ID{Number: 3}, store.Subject{Topic: "u", Strategy: store.RecordName}, store.Valid},
			{schema.ID{Number: 4}, store.Subject{Topic: "t", Strategy: store.RecordName}, store.Invalid},
			{schema.ID{Number: 4}, store.Subject{Topic: "t", Strategy: store.TopicRecordName}, store.Valid},
			{schema.ID{Number: 4}, store.Subject{Topic: "u", Strategy: store.TopicRecordName}, store.Invalid},
			{schema.ID{Number: 5}, store.Subject{Topic: "gone"}, store.Invalid},
			{schema.ID{Number: 99}, store.Subject{Topic: "t", Strategy: store.RecordName}, store.Invalid},
			{schema.ID{GUID: guid}, store.Subject{Topic: "t"}, store.Invalid},
			{schema.ID{GUID: guid}, store.Subject{Context: ".c", Topic: "t"}, store.Valid},
		} {
			s := open(t, store.Config{Log: log})
			before := s.Check(c.id, c.subject)
			got, err := s.Resolve(t.Context(), c.id, c.subject)
			after := s.Check(c.id, c.subject)
			if before != store.Unknown || got != c.want || err != nil || (after == store.Valid) != (got == store.Valid) {
				t.Errorf("%v in %+v: Check %d, Resolve %d, %v, Check %d; want %d", c.id, c.subject, before, got, err, after, c.want)
			}
		}
		if n := testing.AllocsPerRun(10, func() { writer.Check(schema.ID{Number: 1}, store.Subject{Topic: "t"}) }); n > 1 {
			t.Errorf("Check allocates %v times", n)
		}
	})
}

// late is a log whose next Append fails at once, and is carried out a little later.
type late struct {
	store.Log
	armed atomic.Bool
}

func (l *late) Append(ctx context.Context, at store.Position, records []catalog.Record) error {
	if l.armed.Swap(false) {
		time.AfterFunc(50*time.Millisecond, func() { _ = l.Log.Append(ctx, at, records) })
		return storetest.ErrUnknown
	}
	return l.Log.Append(ctx, at, records)
}

// An append in doubt counts as written only if the records at its position are its own.
func TestAppendInDoubtLosesTheRace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := new(storetest.Log)
		link := &late{Log: log}
		link.armed.Store(true)
		rival := open(t, store.Config{Log: log})
		time.AfterFunc(10*time.Millisecond, func() { _, _ = register(rival, "b", 2) })
		if v := mustRegister(t, open(t, store.Config{Log: link}), "a", 1); v.ID != 2 || log.End() != 2 {
			t.Errorf("id %d, and %d records", v.ID, log.End())
		}
	})
}

// losing is a log that loses a change as soon as it has acknowledged it.
type losing struct {
	*storetest.Log
	armed atomic.Bool
}

func (l *losing) Append(ctx context.Context, at store.Position, records []catalog.Record) error {
	if l.armed.Swap(false) {
		return nil
	}
	return l.Log.Append(ctx, at, records)
}

func TestAcknowledgedIDThatWasNeverRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &losing{Log: new(storetest.Log)}
		log.armed.Store(true)
		s := open(t, store.Config{Log: log})
		if first, second := mustRegister(t, s, "a", 1), mustRegister(t, s, "b", 2); first.ID == second.ID {
			t.Errorf("id %d was given twice", first.ID)
		}
	})
}

// elected is a log whose first Append is in doubt, and whose second meets a new leader.
type elected struct {
	*storetest.Log
	appends int
	written bool // by the first Append
}

func (e *elected) Append(ctx context.Context, at store.Position, records []catalog.Record) error {
	switch e.appends++; e.appends {
	case 1:
		if e.written {
			e.Add(records...)
		}
		return storetest.ErrUnknown
	case 2:
		return &store.NewLeaderError{MaxIDs: map[string]int32{".": 1}}
	}
	return e.Log.Append(ctx, at, records)
}

// A change that waits through an election gets another id, unless the id that other nodes know is its own.
func TestAppendInDoubtMeetsNewLeader(t *testing.T) {
	for written, want := range map[bool]int32{true: 1, false: 2} {
		synctest.Test(t, func(t *testing.T) {
			s := open(t, store.Config{Log: &elected{Log: new(storetest.Log), written: written}})
			if v := mustRegister(t, s, "a", 1); v.ID != want || len(versions(t, s)) != 1 {
				t.Errorf("written %v: id %d, want %d", written, v.ID, want)
			}
		})
	}
}
