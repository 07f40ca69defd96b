package catalog

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync/atomic"

	"kserver/schema"
	"kserver/schema/format"
)

// Catalog is the state of a registry.
type Catalog struct {
	parser schema.Parser
	owner  *owner
	// The caches are shared with all clones. The keys of parsed cover all the input of the parser, so no change of
	// the catalog makes an item wrong.
	parsed *cache[digest, format.Schema]
	names  *cache[*memo, []string] // see RecordNames

	versions  tree[*entry]    // by subject and version
	byState   tree[*entry]    // the live ones first, then by context, subject and version
	byID      tree[*entry]    // by context, id, subject and version
	byGUID    tree[*entry]    // by GUID, context, subject and version
	referrers tree[*referrer] // by the referenced version, then the referring one
	ambiguous table[struct{}] // the ids that have more than one schema, by idName

	unsupported table[struct{}] // see Unsupported: a consequence, a line break, and a place

	configs  table[Config]
	modes    table[Mode]
	declared table[struct{}] // the contexts that have a CONTEXT record
	ids      table[idRange]  // by context
	reserved int32           // in all contexts; see Above and ReserveLostIDs
	// linkGap is the last gap for which the log has a reservation, and dueLinkGap one that needs it; see Linked.
	linkGap, dueLinkGap int32

	// spellings has a row, the name followed by the spelling, for each key that has a value in the log. An item that
	// only ever had our spelling has none. orphans holds the names of the deleted items that still have a row.
	spellings, orphans table[struct{}]

	subjects, schemas int
	bytes             int64 // of all that the tables do not count
}

// entry is a version of a subject. It is immutable, apart from the memo.
type entry struct {
	context, subject string
	version, id      int32
	deleted          bool
	byKarapace       bool   // only set for Protobuf
	guidStart        uint32 // set by Catalog.put; it saves most comparisons in byGUID a cache miss
	*content
	// counted is the content that the catalog's size includes for the GUID. It is another one only if GUIDs collide.
	counted *content
	memo    atomic.Pointer[memo]
}

// content is a schema. The versions that have the same schema share it.
type content struct {
	guid       schema.GUID
	typ        schema.Type
	text       string
	references []schema.Reference
	metadata   *metadata
	ruleSet    *ruleSet
}

// referrer says that a version refers to the version of a subject.
type referrer struct {
	subject string
	version int32
	from    *entry
}

// Version is a version of a subject. Its slices must not be changed.
type Version struct {
	Subject     string
	Version, ID int32
	GUID        string
	Type        schema.Type
	Text        string
	References  []schema.Reference
	Deleted     bool // soft-deleted

	metadata *metadata
	ruleSet  *ruleSet
}

// Metadata encodes the version's metadata, or returns nil if there is none.
func (v Version) Metadata() json.RawMessage {
	if v.metadata == nil {
		return nil
	}
	return marshal(v.metadata.readable())
}

// RuleSet encodes the version's rules, or returns nil if there are none.
func (v Version) RuleSet() json.RawMessage {
	if v.ruleSet == nil {
		return nil
	}
	return marshal(v.ruleSet)
}

// New returns an empty catalog.
func New(parser schema.Parser) *Catalog {
	return &Catalog{parser: parser, owner: new(owner), parsed: new(cache[digest, format.Schema]), names: new(cache[*memo, []string])}
}

// Clone returns a copy. After that, only the copy may be changed.
func (c *Catalog) Clone() *Catalog {
	clone := *c
	clone.owner = new(owner)
	return &clone
}

// Size describes how much a catalog holds.
type Size struct {
	// Subjects and Versions include the soft-deleted ones. Schemas counts ids.
	Subjects, Versions, Schemas int
	// Bytes estimates the memory of the state, and CacheBytes that of the parsed schemas.
	Bytes, CacheBytes int64
}

// Size returns the size of the catalog.
func (c *Catalog) Size() Size {
	return Size{c.subjects, c.versions.len, c.schemas, c.Bytes(), c.parsed.size() + c.names.size()}
}

// Bytes is Size().Bytes, and takes no lock.
func (c *Catalog) Bytes() int64 {
	return c.bytes + c.ambiguous.bytes + c.configs.bytes + c.modes.bytes + c.declared.bytes + c.ids.bytes +
		c.spellings.bytes + c.orphans.bytes + c.unsupported.bytes
}

// IDConflicts names the ids that have more than one schema. Only another registry can have written them.
func (c *Catalog) IDConflicts() []string {
	var names []string
	for name := range c.ambiguous.all() {
		names = append(names, name)
	}
	return names
}

// export takes constant time, because lists call it for versions that they then leave out.
func (e *entry) export() Version {
	return Version{
		Subject: e.subject, Version: e.version, ID: e.id, GUID: e.guid.String(),
		Type: e.typ, Text: e.text, References: e.references, Deleted: e.deleted, metadata: e.metadata, ruleSet: e.ruleSet,
	}
}

func (e *entry) softDeleted() *entry {
	return &entry{
		context: e.context, subject: e.subject, version: e.version, id: e.id, deleted: true, byKarapace: e.byKarapace, content: e.content,
	}
}

func (e *entry) idName() string {
	if e.context == defaultContext {
		return fmt.Sprint(e.id)
	}
	return fmt.Sprintf("%d in context %s", e.id, e.context)
}

// equal does not rely on the GUID alone, because MD5 has collisions.
func (s *content) equal(t *content) bool {
	return s == t || s.guid == t.guid && s.typ == t.typ && s.text == t.text && slices.Equal(s.references, t.references) &&
		s.metadata.equal(t.metadata) && s.ruleSet.equal(t.ruleSet)
}

// itemBytes is about what an item of the state takes, apart from its strings.
const itemBytes = 128

func (s *content) size() int64 {
	size := itemBytes + len(s.typ) + len(s.text)
	if s.metadata != nil || s.ruleSet != nil {
		size += 4 * (len(marshal(s.metadata)) + len(marshal(s.ruleSet)))
	}
	return int64(size)
}

func (e *entry) size() int64 {
	size := 2*itemBytes + len(e.subject) // with the memo
	for _, r := range e.references {
		size += itemBytes + len(r.Name) + 2*len(r.Subject) + len(e.context) // with the referrer
	}
	if e.content != e.counted {
		return int64(size) + e.content.size()
	}
	return int64(size)
}

// The functions below select ranges of the indexes.

func ofSubject(subject string) func(*entry) int {
	return func(e *entry) int { return strings.Compare(e.subject, subject) }
}

func ofVersion(subject string, version int32) func(*entry) int {
	return func(e *entry) int { return e.compare(subject, version) }
}

func ofPrefix(prefix string) func(*entry) int {
	return func(e *entry) int { return comparePrefix(e.subject, prefix) }
}

func ofContext(context string) func(*entry) int {
	return func(e *entry) int { return strings.Compare(e.context, context) }
}

func ofID(context string, id int32) func(*entry) int {
	return func(e *entry) int { return cmp.Or(strings.Compare(e.context, context), cmp.Compare(e.id, id)) }
}

func ofGUID(guid schema.GUID) func(*entry) int {
	start := binary.BigEndian.Uint32(guid[:])
	return func(e *entry) int {
		if e.guidStart != start {
			return cmp.Compare(e.guidStart, start)
		}
		return bytes.Compare(e.guid[:], guid[:])
	}
}

func ofState(deleted bool, context string) func(*entry) int {
	return func(e *entry) int {
		switch {
		case e.deleted == deleted:
			return strings.Compare(e.context, context)
		case e.deleted:
			return 1
		}
		return -1
	}
}

func ofTarget(subject string, version int32) func(*referrer) int {
	return func(r *referrer) int {
		return cmp.Or(strings.Compare(r.subject, subject), cmp.Compare(r.version, version))
	}
}

// within narrows a range by the next part of the index's order.
func within[T any](outer, inner func(T) int) func(T) int {
	return func(item T) int {
		if order := outer(item); order != 0 {
			return order
		}
		return inner(item)
	}
}

func (e *entry) compare(subject string, version int32) int {
	return cmp.Or(strings.Compare(e.subject, subject), cmp.Compare(e.version, version))
}

func (e *entry) inByState() func(*entry) int {
	return within(ofState(e.deleted, e.context), ofVersion(e.subject, e.version))
}

func (e *entry) inByID() func(*entry) int {
	return within(ofID(e.context, e.id), ofVersion(e.subject, e.version))
}

func (e *entry) inByGUID() func(*entry) int {
	return within(ofGUID(e.guid), within(ofContext(e.context), ofVersion(e.subject, e.version)))
}

func (r *referrer) inReferrers() func(*referrer) int {
	return within(ofTarget(r.subject, r.version), func(q *referrer) int { return q.from.compare(r.from.subject, r.from.version) })
}

func (e *entry) referrers() iter.Seq[*referrer] {
	return func(yield func(*referrer) bool) {
		for _, r := range e.references {
			if !yield(&referrer{ReferencedSubject(e.subject, r), r.Version, e}) {
				return
			}
		}
	}
}

// put adds a version, or replaces it.
func (c *Catalog) put(e *entry) {
	e.guidStart = binary.BigEndian.Uint32(e.guid[:])
	if old := c.versions.first(ofVersion(e.subject, e.version)); old != nil {
		c.remove(old)
	}
	if sibling := c.versions.first(ofSubject(e.subject)); sibling != nil {
		e.subject, e.context = sibling.subject, sibling.context // one copy of the strings
	} else {
		c.subjects++
	}
	if same := c.byGUID.first(ofGUID(e.guid)); same == nil {
		e.counted = e.content
		c.bytes += e.counted.size()
	} else if e.counted = same.counted; e.counted.equal(e.content) {
		e.content = e.counted
	}
	if same := c.byID.first(ofID(e.context, e.id)); same == nil {
		c.schemas++
	} else if !same.equal(e.content) {
		c.ambiguous.set(c.owner, e.idName(), struct{}{})
	}
	c.bytes += e.size()
	c.replaceUnsupported(nil, e.unsupported())
	c.versions.put(c.owner, e, ofVersion(e.subject, e.version))
	c.byState.put(c.owner, e, e.inByState())
	c.byID.put(c.owner, e, e.inByID())
	c.byGUID.put(c.owner, e, e.inByGUID())
	for r := range e.referrers() {
		c.referrers.put(c.owner, r, r.inReferrers())
	}
}

func (c *Catalog) remove(e *entry) {
	c.bytes -= e.size()
	c.replaceUnsupported(e.unsupported(), nil)
	c.versions.delete(c.owner, ofVersion(e.subject, e.version))
	c.byState.delete(c.owner, e.inByState())
	c.byID.delete(c.owner, e.inByID())
	c.byGUID.delete(c.owner, e.inByGUID())
	for r := range e.referrers() {
		c.referrers.delete(c.owner, r.inReferrers())
	}
	if c.versions.first(ofSubject(e.subject)) == nil {
		c.subjects--
	}
	if c.byGUID.first(ofGUID(e.guid)) == nil {
		c.bytes -= e.counted.size()
	}
	first := c.byID.first(ofID(e.context, e.id))
	if first == nil {
		c.schemas--
	}
	if c.isAmbiguous(e) && firstThat(c.byID.all(ofID(e.context, e.id)), func(o *entry) bool { return !o.equal(first.content) }) == nil {
		c.ambiguous.delete(c.owner, e.idName())
	}
}

func (c *Catalog) isAmbiguous(e *entry) bool {
	return c.ambiguous.rows.len > 0 && c.ambiguous.has(e.idName())
}

func firstThat(entries iter.Seq[*entry], matches func(*entry) bool) *entry {
	for e := range entries {
		if matches(e) {
			return e
		}
	}
	return nil
}
