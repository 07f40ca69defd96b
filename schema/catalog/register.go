package catalog

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"

	"kserver/schema"
	"kserver/schema/format"
)

// Register plans a new version of a subject. If the subject has the schema already, it returns that version and no
// records, in any mode. A request without text repeats the latest schema, to change its metadata or rules.
func (c *Catalog) Register(r Request) (Version, []Record, error) {
	subject, err := qualifyNew(r.Subject, false)
	if err != nil {
		return Version{}, nil, err
	}
	if r.Version < Latest {
		return Version{}, nil, refuse(InvalidVersion, "The version %d is invalid.", r.Version)
	}
	previous, mode := c.latest(subject, Live), c.effectiveMode(subject)
	if strings.TrimSpace(r.Text) == "" && previous != nil && mode != Import && (given(r.Metadata) || given(r.RuleSet) || r.Version != 0) {
		r.Type, r.Text, r.References = previous.typ, previous.text, previous.references
	}
	n, err := c.candidate(subject, r)
	if err != nil {
		return Version{}, nil, err
	}
	e, err := c.registered(n, r, previous, mode)
	if err != nil && mode == Import && r.ID > 0 && c.isOpaque(n) {
		err = nil
	}
	switch {
	case err != nil:
		return Version{}, nil, err
	case e != nil:
		return e.export(), nil, nil
	case mode == Import && r.ID > 0:
		e, err = c.imported(n, r)
	case mode == Import:
		err = refuse(NotPermitted, "Subject '%s' is in import mode: give the id of the schema. If an import was interrupted, "+
			"repeat it: a schema that it has not copied yet would get another id. Otherwise set the mode READWRITE.", subject)
	case mode != ReadWrite:
		err = c.checkWritable(subject)
	case r.ID > 0:
		err = refuse(NotPermitted, "Subject '%s' is not in import mode, so a request cannot choose the id.", subject)
	default:
		e, err = c.successor(n, r)
		if err != nil && r.Version == 0 && previous != nil && c.replaces(n, previous) && c.means(n, previous) {
			return previous.export(), nil, nil // an unchanged producer must not stop
		}
	}
	var records []Record
	if err == nil && mode != Import {
		records, err = c.passSourceIDs(e)
	}
	if err == nil {
		err = c.checkGUID(e)
	}
	if err != nil {
		return Version{}, nil, err
	}
	if e.typ != schema.Protobuf && e.text != n.text { // the stored form has decoded the escapes
		if err := format.CheckUnicode([]byte(n.text)); err != nil {
			return Version{}, nil, invalidSchema(err)
		}
	}
	records = append(records, e.record())
	if e.context != defaultContext && !c.declared.has(e.context) {
		records = append(records, contextRecord(e.context))
	}
	if mode != Import {
		records = append(records, c.supersede(e)...)
	}
	return e.export(), records, nil
}

func given(raw json.RawMessage) bool { return len(raw) > 0 && string(raw) != "null" }

// registered returns the version that makes a request unnecessary, or nil. In that case the candidate is parsed,
// and has what it inherits.
func (c *Catalog) registered(n *candidate, r Request, previous *entry, mode Mode) (*entry, error) {
	admits := func(e *entry) bool {
		isVersion := r.Version == 0 || e.version == r.Version || r.Version == Latest && e == previous
		replace := r.Version == 0 && c.replaces(n, e)
		return isVersion && !e.deleted && !replace && (r.ID <= 0 || e.id == r.ID)
	}
	// Defaults and overrides make a new version of a schema that was registered without them.
	if mode == Import || !n.config.changesContracts() {
		if e, err := c.match(n, admits); e != nil || err != nil || mode == Import {
			return e, err
		}
	}
	if !n.inherit(previous) && n.parsed != nil {
		return nil, nil
	}
	return c.match(n, admits)
}

func (s content) withMetadata(m *metadata) *content {
	s.metadata = m
	return s.withGUID()
}

// successor returns the next version of a subject in the mode READWRITE.
func (c *Catalog) successor(n *candidate, r Request) (*entry, error) {
	if err := c.validate(n); err != nil {
		return nil, err
	}
	e, err := c.nextEntry(n.subject)
	if err != nil {
		return nil, err
	}
	if r.Version > 0 && r.Version != e.version {
		return nil, invalidSchema(fmt.Errorf("it would become version %d, not %d", e.version, r.Version))
	}
	if _, has := n.metadata.property(versionProperty); has || n.numbered || r.Version != 0 {
		n.content = n.withMetadata(n.metadata.withVersion(e.version))
	}
	for _, reference := range n.references {
		if _, err := c.target(n.subject, reference, Live); err != nil && n.config.validatesNewSchemas() {
			return nil, invalidSchema(err)
		}
	}
	if messages := c.incompatibilities(n, c.history(n)); len(messages) > 0 {
		return nil, refuse(Incompatible, "The schema is incompatible with an earlier schema of subject %q, details: [%s]",
			n.subject, strings.Join(messages, ", "))
	}
	e.content = c.withOwnGUID(n.subject, n.stored())
	if len(e.text) > format.MaxTextBytes {
		return nil, refuse(TooLarge, "In its stored form the schema has %d bytes, and the limit is %d.", len(e.text), format.MaxTextBytes)
	}
	same := c.holder(n, e)
	if n.incomplete != nil {
		return nil, n.incomplete
	}
	if same != nil {
		e.id, e.content = same.id, same.content
		return e, nil
	}
	e.id, err = c.nextID(e.context)
	return e, err
}

// validate refuses a parsed candidate with a mistake that only a stored schema may have. A schema that the subject
// already has is not new, whatever its metadata.
func (c *Catalog) validate(n *candidate) error {
	if !n.config.validatesNewSchemas() {
		return nil
	}
	flaw := schema.Validate(n.parsed)
	if flaw == nil || firstThat(c.history(n), func(e *entry) bool { return !e.deleted && c.spells(n, e) }) != nil {
		return nil
	}
	return cmp.Or(n.incomplete, invalidSchema(fmt.Errorf("%w. To accept it, set %s to false in the subject's config", flaw, validateField)))
}

func (c *Catalog) nextEntry(subject string) (*entry, error) {
	context, _ := Split(subject)
	e := &entry{context: context, subject: subject, version: 1}
	if last := c.latest(subject, WithDeleted); last != nil {
		if last.version == math.MaxInt32 {
			return nil, refuse(NotPermitted, "Subject '%s' has used up its version numbers.", subject)
		}
		e.version = last.version + 1
	}
	return e, nil
}

// holder returns a version whose id the new version e shares, or nil: one of the context that has the same schema, or
// a soft-deleted one of the subject that has another spelling of it.
func (c *Catalog) holder(n *candidate, e *entry) *entry {
	usable := func(o *entry) bool { return o.id > 0 && !c.isAmbiguous(o) }
	withContent := func(s *content) *entry {
		versions := c.byGUID.all(within(ofGUID(s.guid), ofContext(e.context)))
		return firstThat(versions, func(o *entry) bool { return o.equal(s) && usable(o) })
	}
	if same := withContent(e.content); same != nil || n.normalize {
		return same
	}
	return cmp.Or(withContent(n.content), firstThat(c.history(n), func(o *entry) bool {
		return o.deleted && usable(o) && slices.Equal(o.references, e.references) && o.metadata.equal(e.metadata) && c.means(n, o) &&
			!c.clarifies(n, o)
	}))
}

// supersede returns the tombstones of the soft-deleted versions that had the schema of the new version e.
func (c *Catalog) supersede(e *entry) (records []Record) {
	for old := range c.usesIn(e.subject, e.id) {
		if old.deleted && c.referrers.first(ofTarget(old.subject, old.version)) == nil {
			records = append(records, c.tombstones(old.key())...)
		}
	}
	return records
}

// imported returns the version that a request in the mode IMPORT asks for. Compatibility is not checked.
func (c *Catalog) imported(n *candidate, r Request) (*entry, error) {
	context, _ := Split(n.subject)
	e := &entry{context: context, subject: n.subject, version: r.Version}
	if r.Version <= 0 {
		var err error
		if e, err = c.nextEntry(n.subject); err != nil {
			return nil, err
		}
	}
	n.normalize = false
	if e.id, e.content = r.ID, n.content; n.parsed != nil && !couldBeStored(n.content) {
		e.content = n.stored()
	}
	if r.GUID != "" {
		s, ok := *e.content, false
		if s.guid, ok = parseGUID(r.GUID); !ok {
			return nil, invalidSchema(fmt.Errorf("%.40q is not a GUID", r.GUID))
		}
		e.content = &s
	} else {
		e.content = c.withOwnGUID(n.subject, e.content)
	}
	if old := c.versions.first(ofVersion(e.subject, e.version)); old != nil && old.id != e.id {
		return nil, refuse(NotPermitted, "Version %d of subject '%s' has the id %d: delete it permanently first.",
			e.version, e.subject, old.id)
	}
	for old := range c.byID.all(ofID(context, e.id)) {
		if !old.equal(e.content) && (len(old.references) != len(n.references) || !old.metadata.equal(n.metadata) || !c.means(n, old)) {
			return nil, refuse(NotPermitted, "The id %s belongs to another schema, and cannot be overwritten.", e.idName())
		}
		e.content = old.content
	}
	return e, nil
}

// isOpaque reports whether a candidate that does not parse may be a schema for another registry. An import keeps it, as an
// adoption does: clients with another parser need it for their records.
func (c *Catalog) isOpaque(n *candidate) bool {
	if _, err := c.dependencies(n.subject, n.content); err != nil || n.parsed != nil {
		return false
	}
	if n.typ == schema.Protobuf {
		return couldBeStored(n.content)
	}
	return (n.typ == schema.Avro || n.typ == schema.JSON) && json.Valid([]byte(n.text))
}

// couldBeStored reports whether a text looks like the stored form of a registry. An import keeps such a text as it
// is, so that the schema keeps its GUID.
func couldBeStored(s *content) bool {
	if s.typ == schema.Protobuf {
		return !schema.IsDescriptor(s.text)
	}
	var compact bytes.Buffer
	return json.Compact(&compact, []byte(s.text)) == nil && compact.Len() == len(s.text)
}

// withOwnGUID returns s, or a copy with another GUID if a different schema has that of s, or had it when s was first
// registered. The usual GUID leaves out the type and what the references lead to, and does not tell a tag from a property.
func (c *Catalog) withOwnGUID(subject string, s *content) *content {
	dependencies, _ := c.dependencies(subject, s) // they have been found before
	hash := sha256.New()
	hash.Write(marshal([]any{s.typ, s.text, s.references, s.metadata, s.ruleSet}))
	for _, d := range dependencies {
		fmt.Fprintf(hash, "%d:%s%d:%s", len(d.Name), d.Name, len(d.Text), d.Text)
	}
	own := *s
	if own.guid = schema.GUID(hash.Sum(nil)); c.byGUID.first(ofGUID(own.guid)) != nil {
		return &own
	}
	// An import can have given one GUID to different schemas. Then a version in the same context decides.
	context, _ := Split(subject)
	equal := func(o *entry) bool { return o.equal(s) }
	same := cmp.Or(
		firstThat(c.byGUID.all(within(ofGUID(s.guid), ofContext(context))), equal), firstThat(c.byGUID.all(ofGUID(s.guid)), equal))
	if c.byGUID.first(ofGUID(s.guid)) == nil || same != nil && c.sameDependencies(subject, s, same.subject, same.content) {
		return s
	}
	return &own
}

// checkGUID refuses a GUID that an import has chosen, if it belongs to another text.
func (c *Catalog) checkGUID(e *entry) error {
	if other := c.byGUID.first(ofGUID(e.guid)); other != nil && (other.text != e.text || !slices.Equal(other.references, e.references)) {
		return invalidSchema(fmt.Errorf("another schema has its GUID %s", e.guid))
	}
	return nil
}
