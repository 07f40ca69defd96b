package catalog

import (
	"cmp"
	"encoding/hex"
	"iter"
	"strings"

	"kserver/schema"
)

const (
	// Latest stands for the highest version of a subject that is not deleted.
	Latest int32 = -1
	// AllVersions stands for the versions that a registration would be compared with.
	AllVersions int32 = 0
)

// Filter selects versions by whether they are soft-deleted.
type Filter uint8

// The filters.
const (
	Live Filter = iota
	WithDeleted
	OnlyDeleted
)

func (f Filter) admits(e *entry) bool { return f == WithDeleted || e.deleted == (f == OnlyDeleted) }

// Use is a version of a subject without its schema. Lists are iterators of these, so that they take no memory.
type Use struct {
	Subject     string
	Version, ID int32
	Deleted     bool // soft-deleted
}

func (f Filter) uses(entries iter.Seq[*entry]) iter.Seq[Use] {
	return func(yield func(Use) bool) {
		for e := range entries {
			if f.admits(e) && !yield(Use{e.subject, e.version, e.id, e.deleted}) {
				return
			}
		}
	}
}

// Contexts returns the contexts in order, starting with the default context ".".
func (c *Catalog) Contexts() iter.Seq[string] {
	return func(yield func(string) bool) {
		if !yield(defaultContext) {
			return
		}
		for context := range c.ids.all() {
			if context != defaultContext && (c.declared.has(context) || c.byID.first(ofContext(context)) != nil) && !yield(context) {
				return
			}
		}
	}
}

// Subjects returns the subjects with a prefix, in order. The prefix is "orders" for the default context,
// ":.context:orders" for another, or ":*:orders" for all. A subject is deleted if all its versions are.
func (c *Catalog) Subjects(prefix string, f Filter) iter.Seq[string] {
	return func(yield func(string) bool) {
		var previous *entry
		for e := range c.withPrefix(prefix) {
			if previous != nil && e.subject == previous.subject {
				continue
			}
			previous = e
			if (f == WithDeleted || (e.deleted && c.latest(e.subject, Live) == nil) == (f == OnlyDeleted)) && !yield(e.subject) {
				return
			}
		}
	}
}

// Schemas returns the versions of the subjects with a prefix, in order.
func (c *Catalog) Schemas(prefix string, f Filter, latestOnly bool) iter.Seq[Version] {
	return func(yield func(Version) bool) {
		var previous *entry
		for e := range c.withPrefix(prefix) {
			if !f.admits(e) {
				continue
			}
			if previous != nil && (!latestOnly || previous.subject != e.subject) && !yield(previous.export()) {
				return
			}
			previous = e
		}
		if previous != nil {
			yield(previous.export())
		}
	}
}

func (c *Catalog) withPrefix(prefix string) iter.Seq[*entry] {
	namePrefix, inAll := strings.CutPrefix(prefix, anyContext)
	context, _ := Split(prefix)
	if prefix = canonical(prefix); inAll {
		prefix = ""
	}
	return func(yield func(*entry) bool) {
		for e := range c.versions.all(ofPrefix(prefix)) {
			_, name := Split(e.subject)
			if (inAll && strings.HasPrefix(name, namePrefix) || !inAll && e.context == context) && !yield(e) {
				return
			}
		}
	}
}

// inScope returns the versions of a subject, or those of a context.
func (c *Catalog) inScope(scope string) iter.Seq[*entry] {
	if _, name := Split(scope); name == "" {
		return c.withPrefix(scope)
	}
	return c.versions.all(ofSubject(scope))
}

// History returns the versions of a subject, in order.
func (c *Catalog) History(subject string, f Filter) (iter.Seq[Use], error) {
	subject = canonical(subject)
	if c.latest(subject, min(f, WithDeleted)) == nil {
		return nil, subjectNotFound(subject)
	}
	return f.uses(c.versions.all(ofSubject(subject))), nil
}

// Versions returns the version numbers of a subject, in order.
func (c *Catalog) Versions(subject string, f Filter) ([]int32, error) {
	history, err := c.History(subject, f)
	if err != nil {
		return nil, err
	}
	versions := []int32{}
	for use := range history {
		versions = append(versions, use.Version)
	}
	return versions, nil
}

// Version returns a version of a subject, or its Latest.
func (c *Catalog) Version(subject string, version int32, f Filter) (Version, error) {
	return exported(c.find(canonical(subject), version, f))
}

func exported(e *entry, err error) (Version, error) {
	if err != nil {
		return Version{}, err
	}
	return e.export(), nil
}

func (c *Catalog) find(subject string, version int32, f Filter) (*entry, error) {
	var e *entry
	switch {
	case version == Latest:
		if e = c.latest(subject, Live); e == nil || f == OnlyDeleted {
			e = c.latest(subject, f)
		}
	case version > 0:
		e = c.versions.first(ofVersion(subject, version))
	default:
		return nil, refuse(InvalidVersion, "The version %d is invalid: use a positive number or \"latest\".", version)
	}
	switch {
	case e != nil && f.admits(e):
		return e, nil
	case c.latest(subject, min(f, WithDeleted)) == nil:
		return nil, subjectNotFound(subject)
	}
	return nil, versionNotFound(version)
}

func (c *Catalog) latest(subject string, f Filter) *entry {
	return firstThat(c.versions.backward(ofSubject(subject)), f.admits)
}

// Namesakes returns the subjects of other contexts that have the name of a subject of the default context. Clients
// that know nothing of contexts find schemas there.
func (c *Catalog) Namesakes(subject string) iter.Seq[string] {
	subject = canonical(subject)
	return func(yield func(string) bool) {
		if context, name := Split(subject); context != defaultContext || name == "" {
			return
		}
		for context := range c.ids.all() {
			other := Join(context, subject)
			if other != subject && c.versions.first(ofSubject(other)) != nil && !yield(other) {
				return
			}
		}
	}
}

// LatestWithMetadata returns the highest version whose metadata has all these properties.
func (c *Catalog) LatestWithMetadata(subject string, properties map[string]string, f Filter) (Version, error) {
	subject = canonical(subject)
	e := firstThat(c.versions.backward(ofSubject(subject)), func(e *entry) bool {
		for name, want := range properties {
			if value, ok := e.metadata.readable().property(name); !ok || value != want {
				return false
			}
		}
		return e.metadata != nil && f.admits(e)
	})
	switch {
	case e != nil:
		return e.export(), nil
	case c.latest(subject, f) == nil:
		return Version{}, subjectNotFound(subject)
	}
	return Version{}, schemaNotFound()
}

// SubjectOfID returns the subject in whose context a client finds an id: the given one, unless it lacks the id and a
// namesake that is searched has it.
func (c *Catalog) SubjectOfID(id int32, subject string, searched func(subject string) bool) string {
	has := func(subject string) bool { return preferLive(c.usesIn(subject, id)) != nil }
	if subject = canonical(subject); has(subject) {
		return subject
	}
	for other := range c.Namesakes(subject) {
		if has(other) && searched(other) {
			return other
		}
	}
	return subject
}

// ByID returns a version that has the id, soft-deleted or not. subject is "", a context or a subject. It selects
// the context, and its own version is preferred.
func (c *Catalog) ByID(id int32, subject string) (Version, error) {
	return exported(c.findID(id, canonical(subject)))
}

// UsesOfID returns the versions that have the id that ByID finds, by subject and version.
func (c *Catalog) UsesOfID(id int32, subject string, f Filter) (iter.Seq[Use], error) {
	e, err := c.findID(id, canonical(subject))
	if err != nil {
		return nil, err
	}
	return f.uses(c.byID.all(ofID(e.context, id))), nil
}

func (c *Catalog) findID(id int32, subject string) (*entry, error) {
	if e := preferLive(c.usesIn(subject, id)); e != nil {
		return e, nil
	}
	context, _ := Split(subject)
	if e := preferLive(c.byID.all(ofID(context, id))); e != nil {
		return e, nil
	}
	return nil, refuse(SchemaNotFound, "Schema %d not found", id)
}

func preferLive(entries iter.Seq[*entry]) (first *entry) {
	for e := range entries {
		if !e.deleted {
			return e
		}
		if first == nil {
			first = e
		}
	}
	return first
}

// usesIn returns the versions of a subject that have an id.
func (c *Catalog) usesIn(subject string, id int32) iter.Seq[*entry] {
	context, _ := Split(subject)
	return c.byID.all(within(ofID(context, id), ofSubject(subject)))
}

// Has reports whether a version of the subject that is not deleted has the id. It parses nothing, and avoids
// iterators, which allocate: Produce calls it for records.
func (c *Catalog) Has(subject string, id schema.ID) bool {
	subject = canonical(subject)
	context, _ := Split(subject)
	index, ofSchema := &c.byID, ofID(context, id.Number)
	if id.Number <= 0 {
		index, ofSchema = &c.byGUID, within(ofGUID(id.GUID), ofContext(context))
	}
	for after := int32(0); ; {
		e := index.first(within(ofSchema, func(e *entry) int {
			if order := strings.Compare(e.subject, subject); order != 0 || e.version > after {
				return order
			}
			return -1
		}))
		if e == nil || !e.deleted {
			return e != nil
		}
		after = e.version
	}
}

// ByGUID returns a version that has the GUID, soft-deleted or not, in any context. That of scope, a subject or a
// context, is preferred: another registry may have given the GUID to different schemas in two contexts.
func (c *Catalog) ByGUID(guid, scope string) (Version, error) {
	e, err := c.findGUID(guid)
	if err != nil {
		return Version{}, err
	}
	context, _ := Split(scope)
	return cmp.Or(preferLive(c.byGUID.all(within(ofGUID(e.guid), ofContext(context)))), e).export(), nil
}

// UsesOfGUID returns the versions that have the GUID, by context, subject and version.
func (c *Catalog) UsesOfGUID(guid string, f Filter) (iter.Seq[Use], error) {
	e, err := c.findGUID(guid)
	if err != nil {
		return nil, err
	}
	return f.uses(c.byGUID.all(ofGUID(e.guid))), nil
}

func (c *Catalog) findGUID(guid string) (*entry, error) {
	if parsed, ok := parseGUID(guid); ok {
		if e := preferLive(c.byGUID.all(ofGUID(parsed))); e != nil {
			return e, nil
		}
	}
	return nil, refuse(SchemaNotFound, "Schema %.40s not found", guid)
}

func parseGUID(s string) (guid schema.GUID, ok bool) {
	b, err := hex.DecodeString(strings.Replace(s, "-", "", 4))
	if err != nil || len(b) != len(guid) {
		return guid, false
	}
	return schema.GUID(b), true
}

// ReferencedBy returns the versions that refer to a version, by subject and version.
func (c *Catalog) ReferencedBy(subject string, version int32, f Filter) (iter.Seq[Use], error) {
	e, err := c.find(canonical(subject), version, WithDeleted)
	if err != nil {
		return nil, err
	}
	return f.uses(c.referring(e)), nil
}

func (c *Catalog) referring(e *entry) iter.Seq[*entry] {
	return func(yield func(*entry) bool) {
		for r := range c.referrers.all(ofTarget(e.subject, e.version)) {
			if !yield(r.from) {
				return
			}
		}
	}
}
