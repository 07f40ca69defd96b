package schemacheck

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"kserver/cluster/configs"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
	"kserver/schema"
	"kserver/schema/store"
)

// registry knows nothing until it is asked to resolve.
type registry struct {
	valid    map[claim]bool
	err      error
	gate     chan struct{} // if not nil, Resolve waits until it is closed
	resolved int
}

func (*registry) Check(schema.ID, store.Subject) store.Verdict { return store.Unknown }

func (r *registry) Resolve(_ context.Context, id schema.ID, subject store.Subject) (store.Verdict, error) {
	if r.gate != nil {
		<-r.gate
		return store.Invalid, nil
	}
	if r.resolved++; r.valid[claim{id, subject}] {
		return store.Valid, r.err
	}
	return store.Invalid, r.err
}

type record struct {
	key, value []byte
	headers    []recordbatch.Header
}

func withID(n int32) []byte { return append(schema.ID{Number: n}.Append(nil), "payload"...) }

func batchOf(t *testing.T, codec recordbatch.Codec, records ...record) recordbatch.Batch {
	t.Helper()
	b := recordbatch.NewBuilder(recordbatch.BuilderConfig{Codec: codec})
	for _, r := range records {
		b.Append(1, r.key, r.value, r.headers...)
	}
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return batch
}

// inspect judges a batch as Produce does.
func inspect(c *Check, b recordbatch.Batch) error {
	for {
		if err := c.Inspect(b, 0); !errors.Is(err, ErrUnresolved) {
			return err
		}
		done := make(chan struct{})
		c.Resolve(func() { close(done) })
		<-done
	}
}

var values = configs.SchemaValidation{Value: configs.TopicName}

func checkOf(v *Validator, rules configs.SchemaValidation) *Check {
	c := v.NewCheck()
	c.SetTopic("t", rules)
	return c
}

func TestRecords(t *testing.T) {
	guid := schema.ID{GUID: schema.GUID{7}}
	v := &Validator{Schemas: &registry{valid: map[claim]bool{
		{schema.ID{Number: 1}, store.Subject{Topic: "t"}}:                                  true,
		{guid, store.Subject{Topic: "t"}}:                                                  true,
		{schema.ID{Number: 2}, store.Subject{Topic: "t", Key: true}}:                       true,
		{schema.ID{Number: 3}, store.Subject{Topic: "t", Strategy: store.RecordName}}:      true,
		{schema.ID{Number: 4}, store.Subject{Topic: "t", Strategy: store.TopicRecordName}}: true,
	}}}
	both := configs.SchemaValidation{Key: configs.TopicName, Value: configs.TopicName}
	header := func(name string, ids ...schema.ID) (headers []recordbatch.Header) {
		for _, id := range ids {
			headers = append(headers, recordbatch.Header{Key: name, Value: id.Append(nil)})
		}
		return headers
	}
	text, other := []byte("text"), schema.ID{Number: 9}
	for name, c := range map[string]struct {
		rules configs.SchemaValidation
		record
		want string
	}{
		"id":                  {values, record{key: text, value: withID(1)}, ""},
		"nulls":               {both, record{}, ""},
		"both":                {both, record{key: withID(2), value: withID(1)}, ""},
		"swapped":             {both, record{key: withID(1), value: withID(2)}, "key's schema 1 is not registered under the subject t-key"},
		"empty":               {values, record{value: []byte{}}, "value has no schema id"},
		"short":               {values, record{value: withID(1)[:4]}, "value has no schema id"},
		"id 0":                {values, record{value: make([]byte, 5)}, "value has no schema id"},
		"GUID of zeros":       {values, record{value: schema.ID{}.Append(nil)}, "value has no schema id"},
		"unknown":             {values, record{value: withID(9)}, "schema 9 is not registered under the subject t-value"},
		"header":              {values, record{value: text, headers: header(schema.ValueHeader, guid)}, ""},
		"last header":         {values, record{value: text, headers: header(schema.ValueHeader, guid, other)}, "schema 9"},
		"header and prefix":   {values, record{value: withID(1), headers: header(schema.ValueHeader, other)}, "schema 9"},
		"header of the key":   {values, record{value: text, headers: header(schema.KeyHeader, guid)}, "value has no schema id"},
		"record name":         {configs.SchemaValidation{Value: configs.RecordName}, record{value: withID(3)}, ""},
		"topic and record":    {configs.SchemaValidation{Value: configs.TopicRecordName}, record{value: withID(4)}, ""},
		"of another strategy": {configs.SchemaValidation{Value: configs.TopicRecordName}, record{value: withID(3)}, "subject t-<name"},
	} {
		for _, codec := range []recordbatch.Codec{recordbatch.CodecNone, recordbatch.CodecLZ4} {
			err := inspect(checkOf(v, c.rules), batchOf(t, codec, c.record))
			if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s, %v: %v, want %q", name, codec, err, c.want)
			}
		}
	}

	before := v.Stats().Rejected
	err := inspect(checkOf(v, values), batchOf(t, 0, record{value: withID(1)}, record{value: text}, record{}, record{value: withID(9)}))
	invalid, ok := errors.AsType[*recordbatch.InvalidError](err)
	if !ok || len(invalid.Records) != 2 || invalid.Records[0].Index != 1 || invalid.Records[1].Index != 3 || v.Stats().Rejected != before+2 {
		t.Errorf("%+v, %+v", invalid, v.Stats())
	}
}

func TestDecompressionLimit(t *testing.T) {
	b := batchOf(t, recordbatch.CodecGzip, record{value: make([]byte, 1<<20)})
	if err := checkOf(&Validator{Schemas: &registry{}}, values).Inspect(b, 1000); !errors.Is(err, recordbatch.ErrDecompressedSize) {
		t.Error(err)
	}
}

func isRetriable(err error) bool {
	e, ok := errors.AsType[*protocol.Error](err)
	return ok && e.Code == protocol.NotEnoughReplicas
}

func TestFailedLookupIsRetriable(t *testing.T) {
	r := &registry{err: store.ErrNoLeader}
	c := checkOf(&Validator{Schemas: r}, values)
	for id := range int32(3) {
		if err := inspect(c, batchOf(t, 0, record{value: withID(id + 1)})); !isRetriable(err) || r.resolved != 1 {
			t.Errorf("%v after %d lookups", err, r.resolved)
		}
	}
}

func TestUnknownIDsAreBounded(t *testing.T) {
	r := &registry{}
	v := &Validator{Schemas: r}
	var records []record
	for id := range int32(5000) {
		records = append(records, record{value: withID(id + 1)})
	}
	if err := inspect(checkOf(v, values), batchOf(t, 0, records...)); err == nil || isRetriable(err) || r.resolved != maxPending {
		t.Errorf("one batch: %v after %d lookups", err, r.resolved)
	}

	r.resolved = 0
	c := checkOf(v, values)
	for i, one := range records[:2*maxRounds] {
		if err := inspect(c, batchOf(t, 0, one)); err == nil || isRetriable(err) != (i >= maxRounds) {
			t.Fatalf("batch %d of a request: %v", i, err)
		}
	}

	r.gate = make(chan struct{})
	batch, results := batchOf(t, 0, records[0]), make(chan error)
	for range maxWaiting + 1 {
		go func() { results <- inspect(checkOf(v, values), batch) }()
	}
	errs := []error{<-results}
	close(r.gate)
	for range maxWaiting {
		errs = append(errs, <-results)
	}
	if !isRetriable(errs[0]) || slices.ContainsFunc(errs[1:], isRetriable) {
		t.Errorf("only the request beyond the limit must get a retriable error; it got %v", errs[0])
	}
}
