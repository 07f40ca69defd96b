package catalog

import (
	"cmp"
	"crypto/md5"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"

	"kserver/internal/testkit/fuzzing"
	"kserver/internal/testkit/heaptest"
	"kserver/schema"
	"kserver/schema/parsers"
)

// The tree agrees with a sorted slice, and no change shows in an earlier copy.
func TestTree(t *testing.T) {
	type state struct {
		tree  tree[int]
		model []int
	}
	random, o := rand.New(rand.NewPCG(1, 2)), new(owner)
	var now state
	var copies []state
	for step := range 40_000 {
		n := 1 + random.IntN(3000)
		is := func(item int) int { return cmp.Compare(item, n) }
		i, has := slices.BinarySearch(now.model, n)
		if got := now.tree.first(is); (got == n) != has {
			t.Fatalf("step %d: first(%d) = %d", step, n, got)
		}
		if growing := step/10_000%2 == 0; growing && random.IntN(5) > 0 {
			if now.tree.put(o, n, is); !has {
				now.model = slices.Insert(now.model, i, n)
			}
		} else if now.tree.delete(o, is); has {
			now.model = slices.Delete(now.model, i, i+1)
		}
		if step%500 == 0 {
			copies, o = append(copies, state{now.tree, slices.Clone(now.model)}), new(owner)
		}
	}
	for i, s := range copies {
		for _, width := range []int{10, 700, 4000} {
			group := random.IntN(3000) / width
			where := func(item int) int { return cmp.Compare(item/width, group) }
			want := slices.DeleteFunc(slices.Clone(s.model), func(item int) bool { return where(item) != 0 })
			backward := slices.Collect(s.tree.backward(where))
			slices.Reverse(backward)
			got := slices.Collect(s.tree.all(where))
			if !slices.Equal(got, want) || !slices.Equal(backward, want) || s.tree.len != len(s.model) {
				t.Fatalf("copy %d: %v and backward %v, want %v", i, got, backward, want)
			}
		}
	}
}

func TestGUID(t *testing.T) {
	m, _ := parseMetadata(json.RawMessage(`{"sensitive":["z","y"],"properties":{"\uff21":"2","😀":"1"},"tags":{"f":["B","A","B"]}}`))
	rules, _ := parseRuleSet(json.RawMessage(`{"enableAt":"ALL","domainRules":[{"name":"n","type":"CEL","params":{"p":"q"},"expr":"e",
		"disabled":true}],"migrationRules":[{"name":"m","doc":"d","mode":"UPGRADE","type":"T","tags":["t"],"onFailure":"DLQ"}]}`))
	for _, c := range []struct {
		content
		hashed string
	}{
		{content{text: `"int"`}, `"int"`},
		{content{text: "x", references: []schema.Reference{{Name: "a", Subject: "b", Version: 258}}}, "xab\x00\x00\x01\x02"},
		{content{text: "x", metadata: &metadata{}}, "x\x01"},
		{content{text: "x", metadata: m}, "x\x01fAB😀1\uff212yz"},
		{content{text: "x", ruleSet: rules}, "x\x01mdTRANSFORMUPGRADETtDLQnTRANSFORMWRITEREADCELpqe\x01ALL"},
	} {
		if got, want := c.withGUID().guid, schema.GUID(md5.Sum([]byte(c.hashed))); got != want {
			t.Errorf("the GUID is not the MD5 of %q", c.hashed)
		}
	}
}

// generated returns the record of a version whose schema has about 400 bytes.
func generated(subject string, version, id int) Record {
	var fields []string
	for i := range 6 {
		fields = append(fields, fmt.Sprintf(`{"name":"field%d","type":["null","string"],"default":null}`, i))
	}
	text := fmt.Sprintf(`{"type":"record", "name":"Order","doc":"%d","fields":[%s]}`, id, strings.Join(fields, ","))
	s := content{typ: schema.Avro, text: text}
	return (&entry{subject: subject, version: int32(version), id: int32(id), content: s.withGUID()}).record()
}

func TestRegistrationParsesEachVersionOnce(t *testing.T) {
	const stored, added = 1000, 20
	c := New(parsers.All)
	for i := 1; i <= stored; i++ {
		if err := c.Apply(generated("a", i, i)); err != nil {
			t.Fatal(err)
		}
	}
	if c.parsed.misses != 0 {
		t.Fatalf("loading has parsed %d schemas", c.parsed.misses)
	}
	for i := range added {
		v, _ := ParseVersion(generated("a", 1, stored+1+i))
		_, records, err := c.Register(Request{Subject: "a", Text: v.Text})
		if err != nil || len(records) != 1 || c.Apply(records[0]) != nil {
			t.Fatalf("%d records, %v", len(records), err)
		}
		c.parsed.items, c.parsed.bytes = nil, 0 // as if the subject were too large for the cache
		c.parsed.recent.Init()
	}
	if limit := int64(stored + 3*added); c.parsed.misses > limit {
		t.Errorf("%d schemas were parsed, want at most %d", c.parsed.misses, limit)
	}
}

// Wherever a request is interrupted, it fails: a search that has ended early gives no verdict.
func TestInterruptedRequestsHaveNoResult(t *testing.T) {
	log := []Record{{Key: []byte(`{"keytype":"CONFIG"}`), Value: []byte(`{"compatibilityLevel":"FULL_TRANSITIVE"}`)}}
	for i := 1; i <= 3; i++ {
		log = append(log, generated("a", i, i), generated(":.c:a", i, i))
	}
	c, stop := load(log), errors.New("stop")
	v, _ := ParseVersion(generated("a", 1, 4))
	for name, run := range map[string]func(Request) error{
		"register":   func(r Request) error { _, _, err := c.Register(r); return err },
		"lookup":     func(r Request) error { _, err := c.Lookup(r, Live); return err },
		"compatible": func(r Request) error { _, err := c.Compatible(r, AllVersions); return err },
	} {
		for allowed := 0; ; allowed++ {
			calls := 0
			err := run(Request{Subject: "a", Text: v.Text, Interrupted: func() error {
				if calls++; calls > allowed {
					return stop
				}
				return nil
			}})
			if errors.Is(err, stop) != (calls > allowed) || calls < min(allowed+1, 3) {
				t.Errorf("%s with %d of %d steps: %v", name, allowed, calls, err)
			}
			if calls <= allowed {
				break
			}
		}
	}
}

func TestCacheIsBounded(t *testing.T) {
	var c cache[digest, int]
	for i := range 100 {
		c.add(digest{byte(i)}, i, maxCacheBytes/10)
	}
	if c.size() > maxCacheBytes || len(c.items) != 10 || c.items[digest{99}] == nil {
		t.Errorf("the cache has %d items of %d bytes", len(c.items), c.size())
	}
}

// FuzzApply applies any two records. Then every subject can be deleted, and stays so after compaction.
func FuzzApply(f *testing.F) {
	first := generated("a", 1, 1)
	for _, seed := range [][2]string{
		{`{"subject":"a","version":1,"magic":0,"keytype":"SCHEMA"}`, `{"id":1,"schema":"\"int\"","metadata":{"tags":{"a":["b"]}}}`},
		{`{"keytype":"SCHEMA","subject":":.c:a","version":2}`,
			`{"id":7,"schema":"x","references":[{"name":"n","subject":"a","version":2}]}`},
		{`{"keytype":"CONFIG","subject":"a"}`, `{"compatibilityLevel":3,"defaultMetadata":{"properties":{"a":"b"}},"alias":[]}`},
		{`{"keytype":"DELETE_SUBJECT","subject":"a"}`, `{"version":2147483647}`},
		{`{"keytype":"CLEAR_SUBJECT"}`, `{}`},
		{`{"keytype":"CONTEXT","context":".c"}`, `{}`},
		{`{"keytype":"NOOP","subject":"__kserver_max_id"}`, `{"maxId":2147483647}`},
		{`{"keytype":"MODE"}`, `{"mode":"FORWARD"}`},
		{`null`, ``},
	} {
		f.Add([]byte(seed[0]), []byte(seed[1]), first.Key, first.Value)
		f.Add(first.Key, first.Value, []byte(seed[0]), []byte(seed[1]))
	}
	f.Fuzz(func(t *testing.T, key1, value1, key2, value2 []byte) {
		var log []Record
		c := New(parsers.All)
		write := func(records ...Record) {
			for _, r := range records {
				if len(r.Value) == 0 {
					r.Value = nil
				}
				if c.Apply(r) == nil {
					log = append(log, r)
				}
			}
		}
		fuzzing.Bounded(t, 200*uint64(len(key1)+len(value1)+len(key2)+len(value2)), func() {
			c, log = New(parsers.All), nil
			write(Record{Key: key1, Value: value1}, Record{Key: key2, Value: value2})
		})
		write(c.Repairs()...)
		for subject := range c.Subjects(":*:", WithDeleted) {
			_, records, _ := c.Register(Request{Subject: subject, Text: `"long"`})
			write(records...)
			for _, permanent := range []bool{false, true} {
				_, records, _ = c.DeleteSubject(subject, permanent)
				write(records...)
			}
		}
		if repairs := c.Repairs(); len(repairs) > 0 {
			t.Fatalf("%d repairs are left, such as %s", len(repairs), repairs[0].Key)
		}
		if got, want := dump(load(compact(log))), dump(c); got != want {
			t.Fatalf("compaction changes the state from\n%s\nto\n%s", want, got)
		}
	})
}

// BenchmarkLoad loads 100,000 versions in 10,000 subjects.
func BenchmarkLoad(b *testing.B) {
	var log []Record
	for i := range 100_000 {
		log = append(log, generated(fmt.Sprintf("topic-%d-value", i%10_000), 1+i/10_000, 1+i))
	}
	before := heaptest.InUse()
	var c *Catalog
	for b.Loop() {
		c = load(log)
	}
	b.ReportMetric(float64(heaptest.InUse()-before)/1e6, "heap-MB")
	b.ReportMetric(float64(c.Size().Bytes)/1e6, "estimated-MB")
	runtime.KeepAlive(log)
}

// A context with very high ids gets a reservation of its own.
func TestReserveLostIDs(t *testing.T) {
	const high = maxFollowedID + 1
	c := New(parsers.All)
	apply := func(records ...Record) {
		for _, r := range records {
			if err := c.Apply(r); err != nil {
				t.Fatal(err)
			}
		}
	}
	apply(maxIDRecord(".low", 7), maxIDRecord(".high", high))
	apply(c.OnlyIDs().ReserveLostIDs(5)...)
	for context, want := range map[string]int32{".low": lostIDs + 8, ".unknown": lostIDs + 8, ".high": high + lostIDs + 1} {
		if id, err := c.Above(5).nextID(context); id != want {
			t.Errorf("the next id in %s is %d, want %d: %v", context, id, want, err)
		}
	}
}

// Of two nodes of Redpanda's registry that give the same id, the one that writes first wins.
func TestRecordAtAnotherOffsetDoesNotCount(t *testing.T) {
	c := New(parsers.All)
	for offset, name := range []string{"int", "long"} {
		err := c.Apply(Record{
			Key:   fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":1,"magic":1,"seq":0,"node":%d}`, name, offset),
			Value: fmt.Appendf(nil, `{"subject":%q,"version":1,"id":1,"schema":"\"%[1]s\""}`, name), Offset: int64(offset),
		})
		if (err == nil) != (offset == 0) || c.Size().Versions != 1 {
			t.Errorf("%d versions after offset %d: %v", c.Size().Versions, offset, err)
		}
	}
}
