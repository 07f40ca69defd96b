package catalog

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kserver/schema"
)

// Record is a record of _schemas. A nil Value is a tombstone.
type Record struct {
	Key, Value []byte
	// Offset is 0 unless the record was read from the log.
	Offset int64
}

// The types of keys.
const (
	keySchema        = "SCHEMA"
	keyConfig        = "CONFIG"
	keyMode          = "MODE"
	keyContext       = "CONTEXT"
	keyDeleteSubject = "DELETE_SUBJECT" // soft-deletes the versions up to the one in the value
	keyClearSubject  = "CLEAR_SUBJECT"  // hard-deletes soft-deleted versions; we only read it
	keyNoop          = "NOOP"
)

// key is the key of a record. Its spellings differ in the order of the fields, in white space and in "magic".
type key struct {
	Type    string `json:"keytype"`
	Subject string `json:"subject"`
	Version int32  `json:"version"`
	Context string `json:"context"`
	// Seq is the offset at which Redpanda's registry meant to write the record. If another writer came first, it does not count.
	Seq *int64 `json:"seq"`
}

type schemaValue struct {
	Subject    string             `json:"subject"`
	Version    int32              `json:"version"`
	ID         int32              `json:"id"`
	MD5        []byte             `json:"md5,omitempty"` // the GUID, if it does not follow from the other fields
	Type       schema.Type        `json:"schemaType,omitempty"`
	References []schema.Reference `json:"references,omitempty"`
	Metadata   *metadata          `json:"metadata,omitempty"`
	RuleSet    *ruleSet           `json:"ruleSet,omitempty"`
	Text       string             `json:"schema"`
	Deleted    bool               `json:"deleted"`
}

// subjectValue is the value of the smaller records.
type subjectValue struct {
	Subject string `json:"subject,omitempty"`
	Version int32  `json:"version,omitempty"`
	Mode    Mode   `json:"mode,omitempty"`
	MaxID   int32  `json:"maxId,omitempty"`
}

// String returns the spelling that Confluent's registry writes.
func (k key) String() string {
	switch {
	case k.Type == keySchema:
		return `{"keytype":"SCHEMA","subject":` + quote(k.Subject) + `,"version":` + strconv.Itoa(int(k.Version)) + `,"magic":1}`
	case k.Type == keyContext:
		return `{"keytype":"CONTEXT","tenant":"default","context":` + quote(k.Context) + `,"magic":0}`
	case k.Subject == "":
		return `{"keytype":"` + k.Type + `","subject":null,"magic":0}`
	}
	return `{"keytype":"` + k.Type + `","subject":` + quote(k.Subject) + `,"magic":0}`
}

func (k key) record(value any) Record { return Record{Key: []byte(k.String()), Value: marshal(value)} }

func (e *entry) key() key { return key{Type: keySchema, Subject: e.subject, Version: e.version} }

func (e *entry) record() Record {
	v := schemaValue{e.subject, e.version, e.id, nil, e.typ, e.references, e.metadata, e.ruleSet, e.text, e.deleted}
	if v.Type == schema.Avro {
		v.Type = ""
	}
	if e.guid != e.withGUID().guid {
		v.MD5 = e.guid[:]
	}
	return e.key().record(v)
}

func contextRecord(context string) Record {
	return key{Type: keyContext, Context: context}.record(json.RawMessage(`{"tenant":"default","context":` + quote(context) + `}`))
}

// marshal encodes a value that cannot fail to encode.
func marshal(v any) []byte {
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(v); err != nil {
		panic(fmt.Sprintf("catalog: cannot encode %T: %v", v, err))
	}
	return b.Bytes()[:b.Len()-1]
}

func quote(s string) string {
	if strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r > '~' || r == '"' || r == '\\' }) {
		return string(marshal(s))
	}
	return `"` + s + `"`
}

// Apply changes the catalog by the next record of the log. It parses no schema, and keeps no part of r. It
// returns an error for a record that it does not understand, which changes nothing, except that an id under a
// valid key is never given to a schema.
func (c *Catalog) Apply(r Record) error {
	k, err := decodeKey(r.Key)
	if err != nil {
		return fmt.Errorf("invalid key: %w", err)
	}
	if len(r.Value) == 0 {
		r.Value = nil // Karapace has written empty values as tombstones
	}
	if k.Seq != nil && *k.Seq < r.Offset && r.Value != nil {
		return fmt.Errorf("it was meant for offset %d, where another change came first", *k.Seq)
	}
	var apply func(key, []byte) error
	switch k.Type {
	case keyNoop:
		return c.applyMaxID(k, r.Value)
	case keyDeleteSubject:
		return c.applyDeleteSubject(k, r.Value)
	case keyClearSubject:
		c.applyClearSubject(k, r.Value)
		return nil
	case keySchema:
		apply = c.applySchema
	case keyConfig:
		apply = c.applyConfig
	case keyMode:
		apply = c.applyMode
	case keyContext:
		apply = c.applyContext
	default:
		return fmt.Errorf("unknown key type %.40q", k.Type)
	}
	existed := c.exists(k)
	if err := apply(k, r.Value); err != nil {
		return fmt.Errorf("invalid %s record: %w", k.Type, err)
	}
	c.noteKey(k.String(), string(r.Key), existed, r.Value != nil)
	return nil
}

func (c *Catalog) applySchema(k key, value []byte) error {
	if k.Version <= 0 {
		return errors.New("the key has no version")
	}
	if value == nil {
		if e := c.versions.first(ofVersion(k.Subject, k.Version)); e != nil {
			c.remove(e)
		}
		return nil
	}
	e, err := decodeEntry(k, value)
	c.raiseID(e.context, e.id)
	if err == nil {
		c.put(e)
	}
	return err
}

// decodeEntry returns the context, and the id if there is one, even with an error.
func decodeEntry(k key, value []byte) (*entry, error) {
	v := schemaValue{ID: -1}
	err := decode(value, &v)
	if err == errTooManyElements {
		_ = json.Unmarshal(value, &struct{ ID *int32 }{&v.ID}) // err is reported
	}
	context, _ := Split(k.Subject)
	e := &entry{context: context, subject: k.Subject, version: k.Version, id: v.ID, deleted: v.Deleted}
	switch {
	case err != nil:
		return e, err
	case v.ID < 0 || v.Text == "":
		return e, errors.New("the value has no id or no schema")
	case len(v.References) > maxStoredReferences:
		return e, fmt.Errorf("the schema has more than %d references", maxStoredReferences)
	case len(k.Subject) > maxStoredSubjectBytes:
		return e, fmt.Errorf("the subject has more than %d bytes", maxStoredSubjectBytes)
	}
	v.Metadata.normalize()
	v.RuleSet.normalize()
	s := content{typ: cmp.Or(v.Type, schema.Avro), text: v.Text, metadata: v.Metadata, ruleSet: v.RuleSet}
	e.content, e.byKarapace = s.withReferences(v.References), s.typ == schema.Protobuf && writtenByKarapace(value)
	if len(v.MD5) == len(e.guid) {
		e.guid = schema.GUID(v.MD5)
	}
	return e, nil
}

// ParseVersion returns the version in a SCHEMA record, and false for any other record.
func ParseVersion(r Record) (Version, bool) {
	k, err := decodeKey(r.Key)
	if err != nil || k.Type != keySchema {
		return Version{}, false
	}
	if k.Subject == "" || k.Version == 0 {
		_ = json.Unmarshal(r.Value, &k) // the value repeats them; decodeEntry reports an error
		k.Subject = canonical(k.Subject)
	}
	e, err := decodeEntry(k, r.Value)
	if err != nil {
		return Version{}, false
	}
	return e.export(), true
}

func (s content) withReferences(references []schema.Reference) *content {
	if s.references = nil; len(references) > 0 {
		s.references = slices.Clone(references)
	}
	return s.withGUID()
}

func (c *Catalog) applyDeleteSubject(k key, value []byte) error {
	if value == nil {
		return nil
	}
	var v subjectValue
	if err := json.Unmarshal(value, &v); err != nil {
		return fmt.Errorf("invalid %s record: %w", k.Type, err)
	}
	context, _ := Split(k.Subject)
	live := within(ofState(false, context), ofSubject(k.Subject))
	for e := c.byState.first(live); e != nil && e.version <= v.Version; e = c.byState.first(live) {
		c.put(e.softDeleted())
	}
	return nil
}

func (c *Catalog) applyClearSubject(k key, value []byte) {
	if value == nil {
		return
	}
	context, name := Split(k.Subject)
	deleted := ofState(true, context)
	if name != "" {
		deleted = within(deleted, ofSubject(k.Subject))
	}
	for e := c.byState.first(deleted); e != nil; e = c.byState.first(deleted) {
		c.noteCleared(e.key().String())
		c.remove(e)
	}
}

func (c *Catalog) applyConfig(k key, value []byte) error {
	var config Config
	if value != nil {
		if err := decode(value, &config); err != nil {
			return err
		}
	}
	if old, ok := c.configs.get(k.Subject); ok {
		c.bytes -= old.size()
		c.replaceUnsupported(old.unsupported(k.Subject), nil)
		c.configs.delete(c.owner, k.Subject)
	}
	if value != nil {
		config = config.settings()
		c.bytes += config.size()
		c.replaceUnsupported(nil, config.unsupported(k.Subject))
		c.configs.set(c.owner, k.Subject, config)
	}
	return nil
}

func (c *Catalog) applyMode(k key, value []byte) error {
	var v subjectValue
	if value != nil {
		if err := json.Unmarshal(value, &v); err != nil || v.Mode == "" {
			return cmp.Or(err, errors.New("the value has no mode"))
		}
	}
	if old, ok := c.modes.get(k.Subject); ok {
		c.bytes -= int64(len(old))
		c.replaceUnsupported(old.unsupported(k.Subject), nil)
		c.modes.delete(c.owner, k.Subject)
	}
	if value != nil {
		c.bytes += int64(len(v.Mode))
		c.replaceUnsupported(nil, v.Mode.unsupported(k.Subject))
		c.modes.set(c.owner, k.Subject, v.Mode)
	}
	return nil
}

func (c *Catalog) applyContext(k key, value []byte) error {
	switch {
	case !strings.HasPrefix(k.Context, ".") || strings.Contains(k.Context, ":"):
		return errors.New("the key has no valid context")
	case value == nil:
		c.declared.delete(c.owner, k.Context)
	default:
		c.declared.set(c.owner, k.Context, struct{}{})
		c.raiseID(k.Context, 0)
	}
	return nil
}
