package records

import (
	"context"
	"encoding/json"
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
	"kserver/schema/avro"
)

const (
	// schemasTopic is the default topic of Schema Registry and Karapace.
	schemasTopic = "_schemas"
	// maxSchemaBytes limits the total text of all schemas. Later schemas are ignored.
	maxSchemaBytes = 64 << 20
	// schemasAge is the minimum time between two checks for new schemas.
	schemasAge = 2 * time.Second
	// maxReferences limits the transitive references of a schema.
	maxReferences = 1000
)

// Schemas caches the schemas that a registry stores in a topic. It reads the topic at the first
// lookup, and later only the new records. It never contacts the registry itself. The zero value is
// ready to use, and is safe for concurrent use.
type Schemas struct {
	mu       sync.Mutex
	next     place // how far the topic was read
	looked   time.Time
	bytes    int
	versions map[schemaVersion]*registered
	byID     map[int32]*registered
	// byFingerprint holds Avro schemas. Those in unindexed are added when a lookup needs them.
	byFingerprint map[[8]byte]*payload.Schema
	unindexed     []*registered
}

// schemaVersion identifies a schema in references from other schemas.
type schemaVersion struct {
	subject string
	version int
}

// registered is a schema as the registry stores it.
type registered struct {
	Subject    string `json:"subject"`
	Version    int    `json:"version"`
	ID         int32  `json:"id"`
	Type       string `json:"schemaType"` // "" is Avro
	Schema     string `json:"schema"`
	References []struct {
		Subject string `json:"subject"`
		Version int    `json:"version"`
	} `json:"references"`

	ready *payload.Schema // nil until it is used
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
func (l *lookup) ByID(id int32) (*payload.Schema, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	err := l.refresh(func() bool { return l.byID[id] != nil })
	if err != nil || l.byID[id] == nil {
		return nil, err
	}
	return l.prepare(l.byID[id]), nil
}

// ByFingerprint implements payload.Schemas.
func (l *lookup) ByFingerprint(fingerprint [8]byte) (*payload.Schema, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	find := func() bool {
		for ; l.byFingerprint[fingerprint] == nil && len(l.unindexed) > 0; l.unindexed = l.unindexed[1:] {
			if schema := l.prepare(l.unindexed[0]); schema.Avro != nil && l.byFingerprint[schema.Avro.Fingerprint()] == nil {
				l.byFingerprint[schema.Avro.Fingerprint()] = schema
			}
		}
		return l.byFingerprint[fingerprint] != nil
	}
	if err := l.refresh(find); err != nil || !find() {
		return nil, err
	}
	return l.byFingerprint[fingerprint], nil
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
	places, err := client.Locate(l.ctx, kadm.NewClient(l.cl), schemasTopic, nil, "start", false)
	if err != nil {
		return err
	}
	if l.next == nil {
		l.next, l.versions, l.byID = make(place), make(map[schemaVersion]*registered), make(map[int32]*registered)
		l.byFingerprint = make(map[[8]byte]*payload.Schema)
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
	var kind struct {
		Type string `json:"keytype"`
	}
	var r registered
	if json.Unmarshal(key, &kind) != nil || kind.Type != "SCHEMA" || json.Unmarshal(value, &r) != nil || r.ID <= 0 {
		return
	}
	if l.bytes += len(value); l.bytes > maxSchemaBytes {
		return
	}
	if r.Type == "" {
		r.Type = payload.KindAvro
	}
	l.versions[schemaVersion{r.Subject, r.Version}] = &r
	if old := l.byID[r.ID]; old != nil && old.Schema == r.Schema { // another subject has the same schema
		return
	}
	l.byID[r.ID] = &r
	if r.Type == payload.KindAvro {
		l.unindexed = append(l.unindexed, &r)
	}
}

// prepare reads a schema when it is used for the first time.
func (l *lookup) prepare(r *registered) *payload.Schema {
	if r.ready != nil {
		return r.ready
	}
	r.ready = &payload.Schema{ID: r.ID, Subject: r.Subject, Version: r.Version, Kind: r.Type}
	if r.Type != payload.KindAvro {
		return r.ready
	}
	references, err := l.references(r)
	if err == nil {
		r.ready.Avro, err = avro.ParseLenient(r.Schema, references...)
	}
	r.ready.AvroErr = err
	return r.ready
}

// references returns the texts of the schemas that r depends on, in dependency order.
func (l *lookup) references(r *registered) ([]string, error) {
	var texts []string
	seen := make(map[*registered]bool)
	var visit func(r *registered) error
	visit = func(r *registered) error {
		for _, ref := range r.References {
			needed := l.versions[schemaVersion{ref.Subject, ref.Version}]
			switch {
			case needed == nil:
				return fmt.Errorf("the schema refers to version %d of %s, which does not exist", ref.Version, ref.Subject)
			case seen[needed]:
				continue
			case len(seen) == maxReferences:
				return fmt.Errorf("the schema refers to more than %d other schemas", maxReferences)
			}
			seen[needed] = true
			if err := visit(needed); err != nil {
				return err
			}
			texts = append(texts, needed.Schema)
		}
		return nil
	}
	return texts, visit(r)
}
