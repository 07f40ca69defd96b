package catalog

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"kserver/internal/testkit/fuzzing"
	"kserver/internal/testkit/heaptest"
	"kserver/schema"
	"kserver/schema/parsers"
)

func recordOf(key, value string) Record { return Record{Key: []byte(key), Value: []byte(value)} }

func versionKey(subject string, version int) string {
	return key{Type: keySchema, Subject: subject, Version: int32(version)}.String()
}

func repeated(element string, n int) string { return strings.Repeat(element+",", n-1) + element }

// Whatever a producer writes to the topic, the size of the catalog is near the memory that it takes.
func TestSizeCoversMemory(t *testing.T) {
	const records = 200
	long := strings.Repeat("x", 4000)
	var fields []string
	for i := range 200 {
		fields = append(fields, fmt.Sprintf(`"%d":0`, i))
	}
	for name, record := range map[string]func(i int) Record{
		"one GUID": func(i int) Record {
			return recordOf(versionKey("a", i), fmt.Sprintf(`{"id":%d,"md5":"AAAAAAAAAAAAAAAAAAAAAA==","schema":"%d%s"}`, i, i, long))
		},
		"references in a long context": func(i int) Record {
			return recordOf(versionKey(":."+long+":a", i), `{"id":1,"schema":"x","references":[`+
				`{"subject":"b"},{"subject":"c"},{"subject":"d"},{"subject":"e"},{"subject":"f"},{"subject":"g"}]}`)
		},
		"spellings of a key": func(i int) Record {
			return recordOf(fmt.Sprintf(`{"keytype":"MODE","magic":"%d%s"}`, i, long), `{"mode":"READONLY"}`)
		},
		"a long spelling of a subject": func(i int) Record {
			return recordOf(versionKey(strings.Repeat(":.:", 2000)+fmt.Sprint(i), 1), `{"id":1,"schema":"x"}`)
		},
		"a long subject without a schema": func(i int) Record {
			return recordOf(versionKey(fmt.Sprintf(":.%d:%s", i, long), 1), `{"id":1}`)
		},
		"long modes": func(i int) Record {
			return recordOf(fmt.Sprintf(`{"keytype":"MODE","subject":"%d","magic":0}`, i), `{"mode":"`+long+`"}`)
		},
		"long types": func(i int) Record {
			return recordOf(versionKey("a", i), fmt.Sprintf(`{"id":%d,"schemaType":"%s","schema":"%d"}`, i, long, i))
		},
		"many settings": func(i int) Record {
			return recordOf(fmt.Sprintf(`{"keytype":"CONFIG","subject":"%d","magic":0}`, i), "{"+strings.Join(fields, ",")+"}")
		},
		"duplicates in a set": func(i int) Record {
			return recordOf(versionKey("a", i), fmt.Sprintf(`{"id":1,"schema":"%d","metadata":{"sensitive":[%s]}}`, i, repeated(`""`, 500)))
		},
		"a repeated field": func(i int) Record {
			rules := `"domainRules":[` + repeated("{}", 50) + `],"domainRules":[{}]`
			return recordOf(versionKey("a", i), fmt.Sprintf(`{"id":1,"schema":"%d","ruleSet":{%s}}`, i, rules))
		},
		"many rules": func(i int) Record {
			return recordOf(versionKey("a", i), fmt.Sprintf(`{"id":1,"schema":"%d","ruleSet":{"domainRules":[%s]}}`, i, repeated("{}", 50)))
		},
	} {
		c, before := New(parsers.All), heaptest.InUse()
		for i := 1; i <= records; i++ {
			_ = c.Apply(record(i)) // a skipped record may take memory too
		}
		if used := heaptest.InUse() - before; used > 2*c.Size().Bytes+100<<10 {
			t.Errorf("%s: the catalog takes %d bytes, and its size is %d", name, used, c.Size().Bytes)
		}
		runtime.KeepAlive(c)
	}
}

// The size returns to where it was, in whichever order schemas with one GUID are deleted.
func TestSizeAfterDeletes(t *testing.T) {
	for _, order := range [][]int{{1, 2, 3}, {3, 2, 1}, {2, 1, 3}} {
		c := load([]Record{maxIDRecord(defaultContext, 9)})
		empty := c.Size().Bytes
		for i, text := range []string{"short", strings.Repeat("long", 100), "short"} {
			value := `{"id":1,"md5":"AAAAAAAAAAAAAAAAAAAAAA==","schema":"` + text + `"}`
			if err := c.Apply(recordOf(" "+versionKey("a", i+1), value)); err != nil {
				t.Fatal(err)
			}
		}
		for _, version := range order {
			if err := c.Apply(Record{Key: []byte(" " + versionKey("a", version))}); err != nil {
				t.Fatal(err)
			}
		}
		if got := c.Size().Bytes; got != empty {
			t.Errorf("after deleting %v, the size is %d, want %d", order, got, empty)
		}
	}
}

// A record that would take far more memory than it has bytes is skipped, and its id stays used.
func TestRecordsOverTheLimits(t *testing.T) {
	for name, r := range map[string]Record{
		"rules":      recordOf(versionKey("a", 1), `{"schema":"\"","ruleSet":{"domainRules":[`+repeated("{}", maxElements)+`]},"id":7}`),
		"references": recordOf(versionKey("a", 1), `{"id":7,"schema":"x","references":[`+repeated("{}", maxStoredReferences+1)+`]}`),
		"subject":    recordOf(versionKey(strings.Repeat("a", maxStoredSubjectBytes+1), 1), `{"id":7,"schema":"x"}`),
	} {
		fuzzing.Bounded(t, 4<<20, func() {
			if c := New(parsers.All); c.Apply(r) == nil || c.MaxID("") != 7 {
				t.Errorf("%s: %+v, and the highest id is %d", name, c.Size(), c.MaxID(""))
			}
		})
	}
	r := recordOf(versionKey("a", 1), `{"id":1,"schema":"`+strings.Repeat(`{\",\\`, maxElements)+`"}`)
	if err := New(parsers.All).Apply(r); err != nil {
		t.Errorf("the text of a schema counts as elements: %v", err)
	}
}

// A record that deletes nothing must not visit all versions.
func TestRepeatedDeletesCostLittle(t *testing.T) {
	c := New(parsers.All)
	for i := 1; i <= 20_000; i++ {
		s := content{typ: schema.Avro, text: fmt.Sprint(i)}
		n := int32(i)
		c.put(&entry{context: defaultContext, subject: fmt.Sprint(i % 2), version: n, id: n, deleted: i%2 == 0, content: s.withGUID()})
	}
	for _, r := range []Record{
		recordOf(`{"keytype":"DELETE_SUBJECT","subject":"0"}`, `{"version":20000}`), recordOf(`{"keytype":"CLEAR_SUBJECT"}`, `{}`),
	} {
		repeat := func(times int) {
			for range times {
				if err := c.Apply(r); err != nil {
					t.Fatal(err)
				}
			}
		}
		repeat(1)
		fuzzing.Bounded(t, 1<<20, func() { repeat(100) })
	}
	if c.Size().Versions != 10_000 {
		t.Errorf("%+v", c.Size())
	}
}

// The store writes the repairs before any change, so one that cannot be written would block all changes.
func TestRepairsCanBeWritten(t *testing.T) {
	for _, size := range []int{maxStoredSubjectBytes - 10, maxStoredSubjectBytes + 1, maxKeyBytes / 7, 2 << 20} {
		for _, letter := range []string{"x", "\x01"} {
			long := strings.Repeat(letter, size)
			c := New(parsers.All)
			for _, r := range []Record{
				recordOf(versionKey(":."+long+":a", 1), `{"id":1}`),
				maxIDRecord(".b"+long, 1), {Key: maxIDRecord(".b"+long, 1).Key},
				recordOf(`{"keytype":"MODE","magic":`+quote(long)+`}`, `{"mode":"IMPORT"}`), {Key: []byte(`{"keytype":"MODE"}`)},
			} {
				_ = c.Apply(r) // it may be skipped
			}
			for _, r := range c.Repairs() {
				if err := c.Apply(r); err != nil || len(r.Key) > 100<<10 {
					t.Errorf("%d times %q: a repair has a key of %d bytes: %v", size, letter, len(r.Key), err)
				}
			}
			if len(c.Repairs()) > 0 {
				t.Errorf("%d times %q: repairs are left", size, letter)
			}
		}
	}
}

// The names in a Protobuf schema can be far longer than its text.
func TestRecordNamesAreCached(t *testing.T) {
	text := `syntax = "proto3"; package ` + strings.Repeat("p", 500) + ";"
	for i := range 200 {
		text += fmt.Sprintf("message M%d {}", i)
	}
	c := New(parsers.All)
	for id := int32(1); id <= 20; id++ {
		s := content{typ: schema.Protobuf, text: text}
		c.put(&entry{context: defaultContext, subject: "a", version: id, id: id, content: s.withGUID()})
	}
	c.RecordNames("", schema.ID{Number: 1}, true)
	before, counted := heaptest.InUse(), c.Size().CacheBytes
	for id := int32(2); id <= 20; id++ {
		id := schema.ID{Number: id}
		if c.RecordNames("", id, false) != nil || len(c.RecordNames("", id, true)) != 200 || len(c.RecordNames("", id, false)) != 200 {
			t.Fatalf("the names of id %v are wrong", id)
		}
	}
	if used, counted := heaptest.InUse()-before, c.Size().CacheBytes-counted; used > 2*counted {
		t.Errorf("the names take %d bytes, and the cache counts %d", used, counted)
	}
	runtime.KeepAlive(c)
}
