package catalog

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"kserver/schema"
	"kserver/schema/format"
)

// Request is a schema that a client registers, looks up or tests.
type Request struct {
	Subject           string
	Type              schema.Type // "" is Avro
	Text              string
	References        []schema.Reference // a version may be Latest
	Metadata, RuleSet json.RawMessage
	// ID is positive if the client chooses the id, which needs the mode IMPORT.
	ID int32
	// GUID may be set with ID, if the registry that the schema comes from has given it one.
	GUID string
	// Version is 0 to register the schema unless some version has it, Latest to register it unless the latest
	// version has it, or else the version that it must become.
	Version   int32
	Normalize bool
	// CountsMaps says that the sender of a Protobuf schema counts message indexes as protoc does.
	CountsMaps bool
	// PropagateTags adds the inline tags of the subject's latest version to the schema, except in the mode IMPORT.
	PropagateTags bool
	// Interrupted, if set, is called before each version that may have to be parsed or compared. Its error ends the
	// request. The formats limit the work for one schema, but a subject may have any number of versions.
	Interrupted func() error
}

func (r Request) interrupted() error {
	if r.Interrupted == nil {
		return nil
	}
	if err := r.Interrupted(); err != nil {
		return fmt.Errorf("the schema was not compared with all versions of the subject: %w", err)
	}
	return nil
}

// candidate is the schema of a request, on its way to a subject.
type candidate struct {
	subject    string
	config     Config
	normalize  bool
	countsMaps bool
	// content has the text as the client sent it.
	*content

	parsed format.Schema // set by Catalog.parseCandidate, with memo
	memo   *memo
	// sortable means that the references, if sorted, lead to the same schemas. Of two with one name, the first counts.
	sortable bool

	// numbered means that the previous version has the version property, so a new version gets its own.
	numbered bool

	interrupted func() error
	// incomplete is set when Catalog.history has ended early, which makes the result of that search invalid.
	incomplete error
}

// history returns the versions of the candidate's subject, the highest first. Check n.incomplete afterwards.
func (c *Catalog) history(n *candidate) iter.Seq[*entry] {
	return func(yield func(*entry) bool) {
		for e := range c.versions.backward(ofSubject(n.subject)) {
			if n.incomplete = cmp.Or(n.incomplete, n.interrupted()); n.incomplete != nil || !yield(e) {
				return
			}
		}
	}
}

func (c *Catalog) candidate(subject string, r Request) (*candidate, error) {
	switch {
	case len(r.Text) > format.MaxTextBytes:
		return nil, refuse(TooLarge, "The schema has %d bytes, and the limit is %d.", len(r.Text), format.MaxTextBytes)
	case strings.TrimSpace(r.Text) == "":
		return nil, invalidSchema(errors.New("it is empty"))
	case len(r.References) > format.MaxDependencies:
		return nil, invalidSchema(fmt.Errorf("it has more than %d references", format.MaxDependencies))
	}
	s := content{typ: cmp.Or(r.Type, schema.Avro), text: r.Text}
	var err error
	if s.metadata, err = parseMetadata(r.Metadata); err != nil {
		return nil, err
	}
	if s.ruleSet, err = parseRuleSet(r.RuleSet); err != nil {
		return nil, err
	}
	references := slices.Clone(r.References)
	for i, reference := range references {
		if reference.Name == "" || reference.Subject == "" {
			return nil, invalidSchema(errors.New("each reference needs a name, a subject and a version"))
		}
		if reference.Version == Latest {
			target, err := c.target(subject, reference, Live)
			if err != nil {
				return nil, invalidSchema(err)
			}
			references[i].Version = target.version
		}
	}
	config := c.effectiveConfig(subject)
	normalize := r.Normalize || setting[bool](config, "normalize")
	n := &candidate{
		subject: subject, config: config, normalize: normalize, content: s.withReferences(references), interrupted: r.interrupted,
		countsMaps: r.CountsMaps,
	}
	if r.CountsMaps && n.typ == schema.Protobuf && c.effectiveMode(subject) != Import {
		c.count(n)
	}
	if r.PropagateTags && c.effectiveMode(subject) != Import {
		err = c.propagateTags(n, c.latest(subject, Live))
	}
	return n, err
}

// propagateTags gives a candidate that is not parsed yet the inline tags of previous, which may be nil.
func (c *Catalog) propagateTags(n *candidate, previous *entry) error {
	if previous == nil || previous.typ != n.typ {
		return nil
	}
	parse := func(text string) (format.Schema, error) {
		return c.parse(n.subject, &content{typ: n.typ, text: text, references: n.references})
	}
	parsed, err := parse(n.text)
	if err == nil && n.typ != schema.Protobuf { // the new text has decoded the escapes
		err = format.CheckUnicode([]byte(n.text))
	}
	if err != nil {
		return invalidSchema(err)
	}
	s := *n.content
	old, err := c.parse(previous.subject, previous.content)
	if err == nil {
		s.text, err = c.parser.PropagateTags(parsed, old, parse)
	}
	if err != nil {
		return invalidSchema(fmt.Errorf("the tags of version %d cannot be propagated: %w", previous.version, err))
	}
	n.content = s.withGUID()
	return nil
}

func (c *Catalog) parseCandidate(n *candidate) error {
	if n.parsed != nil {
		return nil
	}
	parsed, err := c.parse(n.subject, n.content)
	if err != nil {
		return invalidSchema(err)
	}
	n.parsed, n.memo, n.sortable = parsed, newMemo(parsed), n.normalize && c.isSortable(n)
	return nil
}

func (c *Catalog) isSortable(n *candidate) bool {
	sorted := &content{typ: n.typ, references: sortedReferences(n.references)}
	return c.sameDependencies(n.subject, n.content, n.subject, sorted)
}

// stored returns the form in which a parsed candidate is stored.
func (n *candidate) stored() *content {
	s := *n.content
	if !n.normalize {
		s.text = n.parsed.Text()
	} else if s.text = n.parsed.Normalized(); n.sortable {
		s.references = sortedReferences(s.references)
	}
	return s.withReferences(s.references)
}

func sortedReferences(references []schema.Reference) []schema.Reference {
	return slices.Compact(slices.SortedFunc(slices.Values(references), func(a, b schema.Reference) int {
		return cmp.Or(compareUTF16(a.Name, b.Name), compareUTF16(a.Subject, b.Subject), cmp.Compare(a.Version, b.Version))
	}))
}

// inherit gives the candidate the metadata and the rule set that it gets as the successor of previous, which may be
// nil. It reports whether that changes the candidate.
func (n *candidate) inherit(previous *entry) bool {
	s := *n.content
	if previous != nil {
		if s.metadata == nil {
			s.metadata, n.numbered = previous.metadata.readable().withoutVersion()
		}
		s.ruleSet = cmp.Or(s.ruleSet, previous.ruleSet)
	}
	s.metadata = n.config.metadata("defaultMetadata").merge(s.metadata).merge(n.config.metadata("overrideMetadata"))
	s.ruleSet = n.config.ruleSet("defaultRuleSet").merge(s.ruleSet).merge(n.config.ruleSet("overrideRuleSet"))
	if s.metadata.equal(n.metadata) && s.ruleSet.equal(n.ruleSet) {
		return false
	}
	n.content = s.withGUID()
	return true
}

// Lookup returns the version of the subject that has the schema, in whatever spelling it was stored.
func (c *Catalog) Lookup(r Request, f Filter) (Version, error) {
	return exported(c.lookup(canonical(r.Subject), r, f))
}

func (c *Catalog) lookup(subject string, r Request, f Filter) (*entry, error) {
	if c.latest(subject, f) == nil {
		return nil, subjectNotFound(subject)
	}
	n, err := c.candidate(subject, r)
	if err != nil {
		return nil, err
	}
	admits := func(e *entry) bool { return f.admits(e) && !(r.CountsMaps && c.replaces(n, e) && c.means(n, e)) } // its sender registers next
	e, err := c.match(n, admits)
	if e == nil && err == nil && n.inherit(c.latest(subject, Live)) {
		e, err = c.match(n, admits)
	}
	if e != nil && r.Normalize && !r.CountsMaps && n.memo != nil && n.typ == schema.Protobuf && n.memo.origin != format.Descriptor {
		// When Java's serializer normalizes, it does not count the entries of maps. Readers do so only with placeholders.
		e = cmp.Or(firstThat(c.history(n), func(o *entry) bool { return admits(o) && c.clarifies(n, o) && c.means(n, o) }), e)
	}
	if e != nil || err != nil {
		return e, err
	}
	if n.typ == schema.Protobuf {
		e = firstThat(c.history(n), func(e *entry) bool { return admits(e) && c.mayMean(n, e) })
	}
	if e == nil {
		return nil, cmp.Or(n.incomplete, schemaNotFound())
	}
	return e, nil
}

// match returns the highest version of the candidate's subject that is admitted and has its schema, or nil. A
// version with the very text comes first, which needs no parsing, then one with the text that we would store.
// What Karapace has left of the schema comes last.
func (c *Catalog) match(n *candidate, admits func(*entry) bool) (*entry, error) {
	context, _ := Split(n.subject)
	exactly := func(s *content) *entry {
		versions := c.byGUID.backward(within(ofGUID(s.guid), within(ofContext(context), ofSubject(n.subject))))
		return firstThat(versions, func(e *entry) bool { return admits(e) && e.equal(s) })
	}
	if e := exactly(n.content); e != nil {
		return e, nil
	}
	if err := c.parseCandidate(n); err != nil {
		return nil, err
	}
	if e := exactly(n.stored()); e != nil {
		return e, nil
	}
	e := firstThat(c.history(n), func(e *entry) bool { return admits(e) && c.means(n, e) })
	if e == nil && n.memo.origin == format.Descriptor {
		e = firstThat(c.history(n), func(e *entry) bool {
			return admits(e) && c.reducesTo(n, e) && (e.byKarapace || c.memoOf(e).origin == format.Stripped)
		})
	}
	return e, n.incomplete
}

// means reports whether a candidate is parsed, and another spelling of a version's schema.
func (c *Catalog) means(n *candidate, e *entry) bool { return c.spells(n, e) && c.agrees(n, e) }

// spells is like means, but compares only the texts.
func (c *Catalog) spells(n *candidate, e *entry) bool {
	if e.typ != n.typ || n.parsed == nil {
		return false
	}
	m := c.memoOf(e)
	return m.identity == n.memo.identity || n.normalize && m.normalized == n.memo.normalized
}

// agrees reports whether a candidate has the references, the metadata and the rules of a version.
func (c *Catalog) agrees(n *candidate, e *entry) bool {
	if !n.metadata.finds(e) && !n.metadata.isPlaintextOf(e) || !n.ruleSet.equal(e.ruleSet) {
		return false
	}
	// A client may send an Avro schema with the referenced types written out, and no references.
	return len(n.references) == 0 || slices.Equal(resolved(n.subject, n.references), resolved(e.subject, e.references)) &&
		c.sameDependencies(n.subject, n.content, e.subject, e.content)
}

func resolved(subject string, references []schema.Reference) []schema.Reference {
	references = slices.Clone(references)
	for i, r := range references {
		references[i].Subject = ReferencedSubject(subject, r)
	}
	return sortedReferences(references)
}
