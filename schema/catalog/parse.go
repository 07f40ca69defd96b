package catalog

import (
	"crypto/sha256"
	"fmt"
	"io"
	"slices"
	"strings"

	"kserver/schema"
	"kserver/schema/format"
)

// Parse returns the parsed schema of a version, with its references resolved.
func (c *Catalog) Parse(v Version) (format.Schema, error) {
	parsed, err := c.parse(canonical(v.Subject), &content{typ: v.Type, text: v.Text, references: v.References})
	if err != nil {
		return nil, invalidSchema(err)
	}
	return parsed, nil
}

func (c *Catalog) parse(subject string, s *content) (format.Schema, error) {
	dependencies, err := c.dependencies(subject, s)
	if err != nil {
		return nil, err
	}
	return c.parseCached(s.typ, s.text, dependencies)
}

// dependencies returns the schemas that s refers to; see schema.Dependencies. Soft-deleted versions count.
func (c *Catalog) dependencies(subject string, s *content) ([]format.Dependency, error) {
	return schema.Dependencies(subject, s.references, func(subject string, r schema.Reference) (schema.Target, error) {
		e, err := c.target(subject, r, WithDeleted)
		if err != nil {
			return schema.Target{}, err
		}
		if e.typ != s.typ {
			err = fmt.Errorf("the reference %q is to a schema of type %s, not %s", r.Name, e.typ, s.typ)
		}
		return schema.Target{Subject: e.subject, Version: e.version, Text: e.text, References: e.references}, err
	})
}

// CheckReferenced calls check with the subject of each version that a schema of subject refers to, directly or not, and
// returns its first error. Unlike a parser, it also follows a reference whose name an earlier one has, and passes a
// version that is missing.
func (c *Catalog) CheckReferenced(subject string, references []schema.Reference, check func(subject string) error) error {
	seen := map[schema.Reference]bool{}
	for queue := []Version{{Subject: subject, References: references}}; len(queue) > 0; queue = queue[1:] {
		for _, r := range queue[0].References {
			target := schema.Reference{Subject: ReferencedSubject(queue[0].Subject, r), Version: r.Version}
			if seen[target] {
				continue
			}
			if seen[target] = true; len(seen) > format.MaxDependencies {
				return invalidSchema(schema.ErrTooManyDependencies)
			}
			if err := check(target.Subject); err != nil {
				return err
			}
			if v, err := c.Version(target.Subject, target.Version, WithDeleted); err == nil {
				queue = append(queue, v)
			}
		}
	}
	return nil
}

// sameDependencies reports whether the references of two schemas lead to the same texts. Even equal references may
// not, in two contexts, and neither may the same ones in another order.
func (c *Catalog) sameDependencies(subject string, s *content, otherSubject string, other *content) bool {
	if slices.EqualFunc(s.references, other.references, func(a, b schema.Reference) bool {
		a.Subject, b.Subject = ReferencedSubject(subject, a), ReferencedSubject(otherSubject, b)
		return a == b
	}) {
		return true
	}
	these, err := c.dependencies(subject, s)
	those, otherErr := c.dependencies(otherSubject, other)
	byName := func(a, b format.Dependency) int { return strings.Compare(a.Name, b.Name) }
	slices.SortFunc(these, byName)
	slices.SortFunc(those, byName)
	return err == nil && otherErr == nil && slices.Equal(these, those)
}

func (c *Catalog) target(subject string, r schema.Reference, f Filter) (*entry, error) {
	subject = ReferencedSubject(subject, r)
	e, err := c.find(subject, r.Version, f)
	if err != nil {
		return nil, fmt.Errorf("the reference %.200q is to version %d of subject %.200q, which does not exist or is deleted",
			r.Name, r.Version, subject)
	}
	return e, nil
}

type digest [sha256.Size]byte

// memo is what is kept of a version's parsed schema, so that a search parses each version only once. All is zero
// if the schema does not parse.
type memo struct {
	// identity is equal for the spellings of one schema, and normalized for schemas with one normal form.
	identity, normalized digest
	// These are the results of the methods of a protobufSchema.
	outline, skeleton digest
	origin            format.Origin
	ambiguous         bool
}

// protobufSchema has the methods of a Protobuf schema that find it in what other registries and clients have made of it.
type protobufSchema interface {
	Outline() string
	Skeleton() string
	Origin() format.Origin
	Ambiguous() bool
	Counted() format.Schema
}

func newMemo(parsed format.Schema) *memo {
	protobuf, isProtobuf := parsed.(protobufSchema)
	if isProtobuf {
		parsed = protobuf.Counted()
	}
	text := parsed.Text()
	if avro, ok := parsed.(interface{ Resolved() (string, error) }); ok {
		if resolved, err := avro.Resolved(); err == nil {
			text = resolved
		}
	}
	m := &memo{identity: sha256.Sum256([]byte(text)), normalized: sha256.Sum256([]byte(parsed.Normalized()))}
	if isProtobuf {
		m.outline, m.skeleton = sha256.Sum256([]byte(protobuf.Outline())), sha256.Sum256([]byte(protobuf.Skeleton()))
		m.origin, m.ambiguous = protobuf.Origin(), protobuf.Ambiguous()
	}
	return m
}

func (c *Catalog) memoOf(e *entry) *memo {
	if m := e.memo.Load(); m != nil {
		return m
	}
	m := new(memo)
	dependencies, err := c.dependencies(e.subject, e.content)
	if err != nil {
		return m // they may yet be registered
	}
	if parsed, err := c.parseCached(e.typ, e.text, dependencies); err == nil {
		m = newMemo(parsed)
	}
	e.memo.Store(m)
	return m
}

// RecordNames returns the record names in the schema that has an id in a context. Unless mayParse is set, it
// returns them only if they are cached from an earlier call.
func (c *Catalog) RecordNames(context string, id schema.ID, mayParse bool) []string {
	context, _ = Split(Join(context, ""))
	e := c.byID.first(ofID(context, id.Number))
	if id.Number <= 0 {
		e = c.byGUID.first(within(ofGUID(id.GUID), ofContext(context)))
	}
	if e == nil {
		return nil
	}
	if names, ok := c.names.get(e.memo.Load()); ok || !mayParse {
		return names
	}
	m := c.memoOf(e)
	if *m == (memo{}) {
		return nil
	}
	parsed, err := c.parse(e.subject, e.content)
	if err != nil {
		return nil
	}
	names, size := parsed.Names(), 2*itemBytes
	for i, name := range names {
		names[i] = strings.Clone(name) // it may be a part of the schema's text
		size += itemBytes/4 + len(name)
	}
	c.names.add(m, names, int64(size))
	return names
}

// A parsed schema is taken to need parsedBytes, and parsedFactor times the bytes of its texts.
const (
	parsedBytes  = 2 << 10
	parsedFactor = 16
)

func (c *Catalog) parseCached(t schema.Type, text string, dependencies []format.Dependency) (format.Schema, error) {
	texts := []string{string(t), text}
	for _, d := range dependencies {
		texts = append(texts, d.Name, d.Text)
	}
	hash, total := sha256.New(), 0
	for _, s := range texts {
		if total += len(s); total > 2*format.MaxTotalBytes {
			return nil, fmt.Errorf("the schema and those that it refers to have more than %d bytes", format.MaxTotalBytes)
		}
		fmt.Fprint(hash, len(s), ":")
		_, _ = io.WriteString(hash, s) // a hash does not fail
	}
	key := digest(hash.Sum(nil))
	if parsed, ok := c.parsed.get(key); ok {
		return parsed, nil
	}
	parsed, err := c.parser.Parse(t, text, dependencies)
	if err != nil {
		return nil, err
	}
	size := parsedBytes + parsedFactor*int64(total)
	if s, ok := parsed.(interface{ MemoryBytes() int }); ok {
		size = max(size, int64(s.MemoryBytes()))
	}
	c.parsed.add(key, parsed, size)
	return parsed, nil
}
