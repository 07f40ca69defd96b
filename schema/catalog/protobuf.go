package catalog

import (
	"bytes"
	"crypto/sha256"

	"kserver/schema"
	"kserver/schema/format"
)

// A Protobuf version may have lost something on its way into the log. These rules say when it is still a client's schema.

// writtenByKarapace reports whether the value of a SCHEMA record has the type after the text. Confluent's registry and
// ours write it first. Quotes within strings are escaped, so they cannot match.
func writtenByKarapace(value []byte) bool {
	return bytes.Index(value, []byte(`"schema":`)) < bytes.Index(value, []byte(`"schemaType":`))
}

// reducesTo reports whether Karapace would store a parsed candidate as a version's text.
func (c *Catalog) reducesTo(n *candidate, e *entry) bool {
	if e.typ != schema.Protobuf || n.memo.origin != format.Descriptor {
		return false
	}
	m := c.memoOf(e)
	return (m.origin == format.Bare || m.origin == format.Stripped) && m.skeleton == n.memo.skeleton && c.agrees(n, e)
}

// mayMean reports whether a lookup, which has found nothing better, takes a version for a parsed candidate. A registration
// does not go this far, because it can add a version that leaves no doubt.
func (c *Catalog) mayMean(n *candidate, e *entry) bool {
	if e.typ != schema.Protobuf {
		return false
	}
	// If both say which indexes their messages have, and these differ, records would be read as another message.
	m := c.memoOf(e)
	if m.outline == n.memo.outline && (m.ambiguous || n.memo.ambiguous) && c.agrees(n, e) {
		return true
	}
	// An import does not tell which registry has printed a text.
	return c.reducesTo(n, e) && m.identity != sha256.Sum256([]byte(e.text))
}

// clarifies reports whether readers disagree on the message indexes of a version, and the candidate says how its sender
// counts them. A descriptor alone does not. The version keeps its text, because there may be records with either numbering.
func (c *Catalog) clarifies(n *candidate, e *entry) bool {
	tells := n.memo != nil && !n.memo.ambiguous && (n.memo.origin != format.Descriptor || n.countsMaps)
	return tells && e.typ == schema.Protobuf && c.memoOf(e).ambiguous
}

// replaces reports whether a candidate that clarifies a version may follow it as another version of the same schema.
// That must neither hide a later version, nor change what a reference to the subject's schema means.
func (c *Catalog) replaces(n *candidate, e *entry) bool {
	return c.clarifies(n, e) && e == c.latest(e.subject, Live) && c.effectiveMode(e.subject) == ReadWrite &&
		c.referrers.first(ofTarget(e.subject, e.version)) == nil
}

// count gives a Protobuf candidate that is not parsed yet the text of protobufSchema.Counted.
func (c *Catalog) count(n *candidate) {
	parsed, _ := c.parse(n.subject, n.content) // the caller gets the error later
	if protobuf, ok := parsed.(protobufSchema); ok && protobuf.Ambiguous() {
		s := *n.content
		s.text = protobuf.Counted().Text()
		n.content = s.withGUID()
	}
}
