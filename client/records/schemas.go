package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client"
	"kserver/client/records/payload"
	"kserver/protocol/recordbatch"
	"kserver/schema"
	"kserver/schema/avro"
	"kserver/schema/catalog"
	"kserver/schema/format"
	"kserver/schema/parsers"
)

const (
	// schemasTopic is the default topic of Schema Registry and Karapace.
	schemasTopic = "_schemas"
	// maxSchemaBytes limits the total text of all schemas. Later schemas are ignored.
	maxSchemaBytes = 64 << 20
	// schemasAge is the minimum time between two checks for new schemas.
	schemasAge = 2 * time.Second
	// maxParsedBytes limits the texts of the schemas that are kept parsed.
	maxParsedBytes = 8 << 20
)

// Schemas caches the schemas that a registry stores in a topic. It reads the topic at the first
// lookup, and later only the new records. It never contacts the registry itself. The zero value is
// ready to use, and is safe for concurrent use.
type Schemas struct {
	mu       sync.Mutex
	next     map[int32]int64 // how far the topic was read
	looked   time.Time
	bytes    int
	versions map[schemaVersion]*catalog.Version
	// byUse holds each schema under its id with its subject's name, and under its id alone.
	byUse  map[use]*catalog.Version
	byGUID map[string]*catalog.Version
	// byFingerprint holds Avro schemas. Those in unindexed are added when a lookup needs them.
	byFingerprint map[[8]byte]*catalog.Version
	unindexed     []*catalog.Version

	parsed      map[*catalog.Version]*payload.Schema
	parsedBytes int
}

// schemaVersion identifies a schema in references from other schemas.
type schemaVersion struct {
	subject string
	version int32
}

// use is an id with the name of a subject, without its context.
type use struct {
	id      schema.ID
	subject string
}

// For returns a view that reads the topic through cl, and so with that user's permissions, until ctx
// is done. A view whose read has failed does not try again.
func (s *Schemas) For(ctx context.Context, cl *kgo.Client) payload.Schemas {
	return &lookup{Schemas: s, ctx: ctx, cl: cl}
}

type lookup struct {
	*Schemas
	ctx    context.Context
	cl     *kgo.Client
	failed error // guarded by mu
}

// ByID implements payload.Schemas.
func (l *lookup) ByID(id schema.ID, subject string) (*payload.Schema, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var v *catalog.Version
	find := func() bool {
		if v = cmp.Or(l.byUse[use{id, subject}], l.byUse[use{id: id}]); id.Number == 0 {
			v = l.byGUID[id.String()]
		}
		return v != nil
	}
	if err := l.refresh(find); err != nil || !find() {
		return nil, err
	}
	return l.prepare(v), nil
}

// ByFingerprint implements payload.Schemas.
func (l *lookup) ByFingerprint(fingerprint [8]byte) (*payload.Schema, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	find := func() bool {
		for ; l.byFingerprint[fingerprint] == nil && len(l.unindexed) > 0; l.unindexed = l.unindexed[1:] {
			if parsed, ok := l.prepare(l.unindexed[0]).Parsed.(*avro.Schema); ok {
				key := parsed.Fingerprint()
				l.byFingerprint[key] = cmp.Or(l.byFingerprint[key], l.unindexed[0])
			}
		}
		return l.byFingerprint[fingerprint] != nil
	}
	if err := l.refresh(find); err != nil || !find() {
		return nil, err
	}
	return l.prepare(l.byFingerprint[fingerprint]), nil
}

// refresh reads the topic's new records, unless found returns true or the topic was read within
// schemasAge.
func (l *lookup) refresh(found func() bool) error {
	if found() || time.Since(l.looked) < schemasAge {
		return nil
	}
	if l.failed == nil {
		l.failed = l.read()
	}
	return l.failed
}

// read reads the topic's new records.
func (l *lookup) read() error {
	t, err := openTopic(l.ctx, l.cl, schemasTopic, false)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		l.looked = time.Now()
		return nil // no registry
	}
	if err != nil {
		return err
	}
	places, err := client.Locate(l.ctx, kadm.NewClient(l.cl), schemasTopic, nil, client.Position{Kind: client.AtStart}, false)
	if err != nil {
		return err
	}
	if l.next == nil {
		l.next, l.versions, l.byUse = make(map[int32]int64), make(map[schemaVersion]*catalog.Version), make(map[use]*catalog.Version)
		l.byGUID, l.byFingerprint = make(map[string]*catalog.Version), make(map[[8]byte]*catalog.Version)
		l.parsed = make(map[*catalog.Version]*payload.Schema)
	}
	for _, p := range places {
		at := max(p.Start, l.next[p.Partition])
		for at < p.End {
			read, err := t.read(l.ctx, p.Partition, at, func(_ recordbatch.Batch, r *recordbatch.Record, offset int64) bool {
				if offset >= at {
					l.learn(r.Key, r.Value)
				}
				return true
			})
			if err != nil {
				return err
			}
			at = read.next
			l.next[p.Partition] = at
		}
	}
	l.looked = time.Now()
	return nil
}

// learn applies a record of the topic. Deleted schemas are kept, because records written with them may
// still exist.
func (l *lookup) learn(key, value []byte) {
	v, ok := catalog.ParseVersion(catalog.Record{Key: key, Value: value})
	if !ok {
		return
	}
	if l.bytes += len(value); l.bytes > maxSchemaBytes {
		return
	}
	l.versions[schemaVersion{v.Subject, v.Version}] = &v
	if l.byGUID[v.GUID] == nil {
		if l.byGUID[v.GUID] = &v; v.Type == schema.Avro {
			l.unindexed = append(l.unindexed, &v)
		}
	}
	id := schema.ID{Number: v.ID}
	context, name := catalog.Split(v.Subject)
	for _, u := range []use{{id, name}, {id: id}} {
		if old := l.byUse[u]; old != nil {
			oldContext, _ := catalog.Split(old.Subject)
			if oldContext == context && old.Text == v.Text || oldContext != context && context != "." {
				continue // the first subject names the schema, and the default context has precedence
			}
		}
		l.byUse[u] = &v
	}
}

// describe returns a version as a schema that is not parsed yet.
func describe(v catalog.Version) *payload.Schema {
	return &payload.Schema{ID: v.ID, Subject: v.Subject, Version: v.Version, Type: v.Type}
}

// prepare parses a schema, unless it has been used recently.
func (l *lookup) prepare(v *catalog.Version) *payload.Schema {
	if s := l.parsed[v]; s != nil {
		return s
	}
	s, size := describe(*v), len(v.Text)
	if v.Type != schema.JSON {
		var dependencies []format.Dependency
		if dependencies, s.Err = schema.Dependencies(v.Subject, v.References, l.resolve); s.Err == nil {
			s.Parsed, s.Err = parse(v, dependencies)
		}
		for _, d := range dependencies {
			size += len(d.Text)
		}
	}
	if l.parsedBytes += size; l.parsedBytes > maxParsedBytes {
		clear(l.parsed)
		l.parsedBytes = size
	}
	l.parsed[v] = s
	return s
}

// parse accepts any Avro schema that can decode data, because other registries may be less strict than ours.
func parse(v *catalog.Version, dependencies []format.Dependency) (format.Schema, error) {
	if v.Type != schema.Avro {
		return parsers.All.Parse(v.Type, v.Text, dependencies)
	}
	texts := make([]string, len(dependencies))
	for i, d := range dependencies {
		texts[i] = d.Text
	}
	parsed, err := avro.ParseLenient(v.Text, texts...)
	if err != nil {
		return nil, err
	}
	return parsed, nil
}

// resolve finds the version that a reference leads to; see schema.Dependencies.
func (l *lookup) resolve(subject string, r schema.Reference) (schema.Target, error) {
	v := l.versions[schemaVersion{catalog.ReferencedSubject(subject, r), r.Version}]
	if v == nil {
		return schema.Target{}, fmt.Errorf("the schema refers to version %d of %s, which does not exist", r.Version, r.Subject)
	}
	return schema.Target{Subject: v.Subject, Version: v.Version, Text: v.Text, References: v.References}, nil
}
