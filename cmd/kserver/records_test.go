//go:build e2e

package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client/records"
	"kserver/client/records/payload"
	"kserver/schema"
)

// reader searches for records in an in-process broker.
type reader struct {
	*testing.T
	client *kgo.Client
}

func newReader(t *testing.T, opts ...kgo.Opt) reader {
	t.Helper()
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(startBroker(t)), kgo.RecordPartitioner(kgo.ManualPartitioner())}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return reader{t, client}
}

func (r reader) create(topic string, partitions int32) {
	r.Helper()
	if _, err := kadm.NewClient(r.client).CreateTopic(r.Context(), partitions, 1, nil, topic); err != nil {
		r.Fatal(err)
	}
}

func (r reader) produce(list ...*kgo.Record) {
	r.Helper()
	var result kgo.FirstErrPromise
	for _, record := range list {
		r.client.Produce(r.Context(), record, result.Promise())
	}
	if err := errors.Join(r.client.Flush(r.Context()), result.Err()); err != nil {
		r.Fatal(err)
	}
}

// find runs a query and returns the keys found, with "|" between pages.
func (r reader) find(q records.Query) string {
	r.Helper()
	var found []string
	for range 100 {
		result, err := records.Search(r.Context(), r.client, q)
		if err != nil {
			r.Fatalf("%+v: %v", q, err)
		}
		for _, rec := range result.Records {
			found = append(found, string(rec.Key))
		}
		if result.Whole {
			return strings.Join(found, " ")
		}
		found = append(found, "|")
		q.At = result.Next
	}
	r.Fatalf("%+v does not end: %s", q, found)
	return ""
}

// TestSearch pages through the records of several partitions in timestamp order, forward and backward.
func TestSearch(t *testing.T) {
	t.Parallel()
	r := newReader(t)
	r.create("t", 3)
	began := time.UnixMilli(1700000000000)
	for i := range 12 { // one batch each, so that partitions have several
		r.produce(&kgo.Record{
			Topic: "t", Partition: int32(i % 2), Key: fmt.Append(nil, i), Value: fmt.Appendf(nil, "value %d", i%3),
			Timestamp: began.Add(time.Duration(i) * time.Minute), Headers: []kgo.RecordHeader{{Key: "h", Value: fmt.Append(nil, i%4)}},
		})
	}
	for _, c := range []struct {
		name string
		q    records.Query
		want string
	}{
		{"all", records.Query{Limit: 100}, "0 1 2 3 4 5 6 7 8 9 10 11"},
		{"pages", records.Query{Limit: 5}, "0 1 2 3 4 | 5 6 7 8 9 | 10 11"},
		{"back", records.Query{Limit: 5, Back: true}, "11 10 9 8 7 | 6 5 4 3 2 | 1 0"},
		{"partition", records.Query{Limit: 100, Partitions: []int32{1}}, "1 3 5 7 9 11"},
		{"empty partition", records.Query{Limit: 100, Partitions: []int32{2}}, ""},
		{"offset", records.Query{Limit: 100, From: "4"}, "8 9 10 11"},
		{"back from an offset", records.Query{Limit: 100, From: "1", Back: true}, "3 2 1 0"},
		{"time", records.Query{Limit: 100, From: "@1700000570000"}, "10 11"},
		{"back from a time", records.Query{Limit: 100, From: "@1700000060000", Back: true}, "1 0"},
		{"key", records.Query{Limit: 100, Key: "7"}, "7"},
		{"text in values", records.Query{Limit: 2, Text: "value 2"}, "2 5 | 8 11"},
		{"text in headers and keys", records.Query{Limit: 100, Text: "3", Back: true}, "11 7 3"},
		{"little at once", records.Query{Limit: 100, Most: 5, Text: "value 2"}, "2 | 5 8 | 11"},
		{"little at once, back", records.Query{Limit: 100, Most: 5, Text: "value 2", Back: true}, "11 8 | 5 | 2"},
		{"header filter", records.Query{Limit: 100, Filter: "header.h>=2 key<7"}, "2 3 6"},
		{"both", records.Query{Limit: 100, Key: "7", Text: "value 2"}, ""},
	} {
		c.q.Topic = "t"
		if got := r.find(c.q); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}

	end, err := records.Search(t.Context(), r.client, records.Query{Topic: "t", From: "end", Limit: 5})
	if err != nil || !end.Whole {
		t.Fatalf("%+v, %v", end, err)
	}
	r.produce(&kgo.Record{Topic: "t", Partition: 2, Key: []byte("new")})
	if got := r.find(records.Query{Topic: "t", At: end.Next, Limit: 5}); got != "new" {
		t.Errorf("what came after the end: %q", got)
	}
}

// A search whose time is up stops within a batch, and the next one continues without a gap.
func TestSearchOutOfTime(t *testing.T) {
	t.Parallel()
	r := newReader(t, kgo.ManualFlushing())
	r.create("t", 1)
	var batch []*kgo.Record
	for i := range 4 {
		batch = append(batch, &kgo.Record{Topic: "t", Key: fmt.Append(nil, i), Value: fmt.Append(nil, i != 1)})
	}
	r.produce(batch...)
	for back, want := range map[bool]string{false: "0 | | 2 | 3", true: "3 | 2 | | 0"} {
		if got := r.find(records.Query{Topic: "t", Limit: 9, Text: "true", Back: back, Time: time.Nanosecond}); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

// TestSearchKey checks that a key is found in timestamp order, whichever partition a producer would choose for it.
func TestSearchKey(t *testing.T) {
	t.Parallel()
	r := newReader(t)
	r.create("t", 4)
	const key = "customer"
	for p := range int32(4) {
		r.produce(&kgo.Record{Topic: "t", Partition: p, Key: []byte(key), Timestamp: time.UnixMilli(1000 - int64(p))})
	}
	for back, want := range map[bool]int32{true: 0, false: 3} {
		got, err := records.Search(t.Context(), r.client, records.Query{Topic: "t", Key: key, Limit: 1, Back: back})
		if err != nil || len(got.Records) != 1 || got.Records[0].Partition != want {
			t.Errorf("%+v, %v; want partition %d", got, err, want)
		}
	}
	if got := r.find(records.Query{Topic: "t", Key: key, Limit: 9}); got != "customer customer customer customer" {
		t.Error(got)
	}
}

func TestSearchGetsFurtherInTheUsualPartition(t *testing.T) {
	t.Parallel()
	r := newReader(t)
	r.create("t", 10)
	key := []byte("customer")
	usual := int32(kgo.StickyKeyPartitioner(nil).ForTopic("t").Partition(&kgo.Record{Key: key}, 10))
	r.produce(&kgo.Record{Topic: "t", Partition: usual, Key: key, Timestamp: time.UnixMilli(1)})
	var later []*kgo.Record
	for i := range int32(1000) {
		later = append(later, &kgo.Record{Topic: "t", Partition: i % 10, Timestamp: time.UnixMilli(int64(2 + i))})
	}
	r.produce(later...)
	got, err := records.Search(t.Context(), r.client, records.Query{Topic: "t", Key: string(key), Limit: 9, Back: true, Most: 400})
	if err != nil || len(got.Records) != 1 || got.Whole || !got.UsualUntil.Before(got.Until) {
		t.Errorf("%+v, %v", got, err)
	}
}

// TestSearchTransactions checks that a search never returns markers, and returns aborted records only on request.
func TestSearchTransactions(t *testing.T) {
	t.Parallel()
	r := newReader(t, kgo.TransactionalID("x"))
	r.create("t", 1)
	for i, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort, kgo.TryCommit} {
		if err := r.client.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		r.produce(&kgo.Record{Topic: "t", Key: fmt.Append(nil, i, "a")}, &kgo.Record{Topic: "t", Key: fmt.Append(nil, i, "b")})
		if err := r.client.EndTransaction(t.Context(), end); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		q    records.Query
		want string
	}{
		{records.Query{Limit: 9}, "0a 0b 1a 1b 2a 2b"},
		{records.Query{Limit: 9, Committed: true}, "0a 0b 2a 2b"},
		{records.Query{Limit: 1, Committed: true, Back: true}, "2b | 2a | 0b | 0a"},
	} {
		c.q.Topic = "t"
		if got := strings.ReplaceAll(r.find(c.q), " | ", " "); got != strings.ReplaceAll(c.want, " | ", " ") {
			t.Errorf("%+v: %q, want %q", c.q, got, c.want)
		}
	}
	if _, err := records.One(t.Context(), r.client, "t", 0, 2); !errors.Is(err, records.ErrNoRecord) {
		t.Errorf("a marker: %v", err)
	}
	found, err := records.Search(t.Context(), r.client, records.Query{Topic: "__transaction_state", Back: true, Limit: 1})
	if err != nil || len(found.Records) != 1 {
		t.Fatalf("%+v, %v", found, err)
	}
	rec := found.Records[0]
	if k, v := payload.Record("__transaction_state", payload.Input{Bytes: rec.Key}, payload.Input{Bytes: rec.Value}, nil); !strings.Contains(k.Text, `"x"`) || !strings.Contains(v.Text, `"CompleteCommit"`) {
		t.Errorf("%+v %+v", k, v)
	}
}

// TestSearchLarge checks that a backward search through large and compressed batches finds each record once.
func TestSearchLarge(t *testing.T) {
	t.Parallel()
	r := newReader(t, kgo.ProducerBatchCompression(kgo.GzipCompression()))
	r.create("t", 1)
	var want []string
	var batch []*kgo.Record
	for i := range 3000 {
		size := 10
		if i >= 2990 {
			size = 200 << 10 // larger than a backward search expects
		}
		batch = append(batch, &kgo.Record{Topic: "t", Key: fmt.Append(nil, i), Value: []byte(strings.Repeat("x", size)), Timestamp: time.UnixMilli(int64(i))})
		want = append(want, fmt.Sprint(i))
	}
	r.produce(batch...)
	if got := r.find(records.Query{Topic: "t", Limit: 1000}); strings.ReplaceAll(got, " |", "") != strings.Join(want, " ") {
		t.Errorf("on: %.200s", got)
	}
	for i, j := 0, len(want)-1; i < j; i, j = i+1, j-1 {
		want[i], want[j] = want[j], want[i]
	}
	if got := r.find(records.Query{Topic: "t", Limit: 1000, Back: true}); strings.ReplaceAll(got, " |", "") != strings.Join(want, " ") {
		t.Errorf("back: %.200s", got)
	}
	rec, err := records.One(t.Context(), r.client, "t", 0, 2995)
	if err != nil {
		t.Fatal(err)
	}
	if len(rec.Value) != 200<<10 || rec.Codec != "gzip" {
		t.Errorf("%d bytes, %s", len(rec.Value), rec.Codec)
	}
}

// TestSchemas checks that schemas, and the schemas they reference, are read from the schema registry's topic.
func TestSchemas(t *testing.T) {
	t.Parallel()
	r := newReader(t)
	var schemas records.Schemas
	if s, err := schemas.For(t.Context(), r.client).ByID(schema.ID{Number: 1}, ""); s != nil || err != nil {
		t.Fatalf("without a registry: %v, %v", s, err)
	}
	r.create("_schemas", 1)
	put := func(subject string, value string) {
		r.produce(&kgo.Record{Topic: "_schemas", Key: fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":1,"magic":1}`, subject), Value: []byte(value)})
	}
	r.produce(&kgo.Record{Topic: "_schemas", Key: []byte(`{"keytype":"NOOP","magic":0}`)})
	put("money", `{"subject":"money","version":1,"id":1,"schema":"{\"type\":\"record\",\"name\":\"Money\",\"fields\":[{\"name\":\"cents\",\"type\":\"long\"}]}","deleted":false}`)
	put("order-value", `{"subject":"order-value","version":1,"id":2,"references":[{"name":"Money","subject":"money","version":1}],`+
		`"schema":"{\"type\":\"record\",\"name\":\"Order\",\"fields\":[{\"name\":\"price\",\"type\":\"Money\"}]}","deleted":false}`)
	put("lost", `{"subject":"lost","version":1,"id":3,"references":[{"name":"X","subject":"x","version":7}],"schema":"\"X\"","deleted":false}`)
	put(":.eu:cars-value", `{"subject":":.eu:cars-value","version":1,"id":2,"md5":"BwAAAAAAAAAAAAAAAAAAAA==",`+
		`"schemaType":"PROTOBUF","schema":"syntax = \"proto3\"; message Car { string make = 1; }"}`)
	b := append(binary.BigEndian.AppendUint32([]byte{0}, 2), binary.AppendVarint(nil, 1250)...)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	lookup := new(records.Schemas).For(ctx, r.client)
	if got := payload.Show(payload.Input{Bytes: b}, lookup); got.Text != "{\n  \"price\": {\n    \"cents\": 1250\n  }\n}" || got.Schema != "order-value, version 1 (id 2)" {
		t.Errorf("%+v", got)
	}
	for topic, in := range map[string]payload.Input{
		"cars":  {Bytes: []byte("\x00\x00\x00\x00\x02\x00\x0a\x02VW")}, // the subject selects the context
		"other": {Bytes: []byte("\x0a\x02VW"), SchemaHeader: append(schema.ID{GUID: schema.GUID{7}}.Append(nil), 0)},
	} {
		if _, got := payload.Record(topic, payload.Input{}, in, lookup); got.Text != "{\n  \"make\": \"VW\"\n}" {
			t.Errorf("%s: %+v", topic, got)
		}
	}
	b[4] = 3
	if got := payload.Show(payload.Input{Bytes: b}, lookup); !strings.Contains(got.Problem, "version 7 of x") {
		t.Errorf("%+v", got)
	}
	single, err := avro.MustParse(`{"type":"record","name":"Money","fields":[{"name":"cents","type":"long"}]}`).AppendSingleObject(nil, map[string]any{"cents": int64(5)})
	if err != nil {
		t.Fatal(err)
	}
	if got := payload.Show(payload.Input{Bytes: single}, lookup); got.Format != "Avro" || !strings.Contains(got.Text, `"cents": 5`) {
		t.Errorf("%+v", got)
	}
}

func TestReadWaitsForAQuota(t *testing.T) {
	t.Parallel()
	r := newReader(t, kgo.ProducerBatchCompression(kgo.NoCompression()))
	r.create("t", 1)
	r.produce(&kgo.Record{Topic: "t", Value: make([]byte, 55000)})
	broker := r.client.OptValue(kgo.SeedBrokers).([]string)[0]
	user{t: t}.run(exitOK, words("quota set --client-id kgo consumer_byte_rate=10000 -b "+broker)...)
	for range 2 {
		if _, err := (&records.GapReader{Client: r.client}).Check(t.Context(), records.Gap{Topic: "t", To: 1}); err != nil {
			t.Error(err)
		}
	}
}
