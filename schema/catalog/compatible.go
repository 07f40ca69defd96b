package catalog

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"kserver/schema/format"
)

// The compatibility levels, each of which also exists with the suffix _TRANSITIVE, apart from NONE.
const (
	levelNone     = "NONE"
	levelBackward = "BACKWARD"
	levelForward  = "FORWARD"
	levelFull     = "FULL"
	transitive    = "_TRANSITIVE"
)

// maxQuotedRunes limits how much of the old schema a verdict repeats.
const maxQuotedRunes = 10_000

// Compatible returns the messages that say why a schema is incompatible with a version of its subject, with Latest
// or with AllVersions, at the subject's level. There are none if it is compatible.
func (c *Catalog) Compatible(r Request, version int32) ([]string, error) {
	subject := canonical(r.Subject)
	var old []*entry
	if version != AllVersions && (version != Latest || c.latest(subject, Live) != nil) {
		e, err := c.find(subject, version, Live)
		if err != nil && version > 0 {
			err = versionNotFound(version)
		}
		if err != nil {
			return nil, err
		}
		old = append(old, e)
	}
	n, err := c.candidate(subject, r)
	if err == nil {
		err = c.parseCandidate(n)
	}
	if err != nil {
		return nil, err
	}
	if err := c.validate(n); err != nil {
		return nil, err
	}
	n.inherit(c.latest(subject, Live))
	if version == AllVersions {
		messages := c.incompatibilities(n, c.history(n))
		return messages, n.incomplete
	}
	return c.incompatibilities(n, slices.Values(old)), nil
}

// incompatibilities returns the messages for the first of the versions that a parsed candidate is incompatible with.
// They have the shape that clients of Confluent's registry know.
func (c *Catalog) incompatibilities(n *candidate, versions iter.Seq[*entry]) []string {
	level, group := setting[string](n.config, levelField), setting[string](n.config, "compatibilityGroup")
	direction, isTransitive := strings.CutSuffix(level, transitive)
	if direction == levelNone {
		return nil
	}
	ownGroup, _ := n.metadata.property(group)
	var latest format.Schema // the first of the versions
	for e := range versions {
		if itsGroup, _ := e.metadata.property(group); e.deleted || group != "" && itsGroup != ownGroup && !e.metadata.hides(group) {
			continue
		}
		if messages := c.compare(n, e, latest, direction); len(messages) > 0 {
			return append(messages,
				fmt.Sprintf("{oldSchemaVersion: %d}", e.version),
				fmt.Sprintf("{oldSchema: '%.*s'}", maxQuotedRunes, e.text),
				fmt.Sprintf("{validateFields: 'false', compatibility: '%s'}", level))
		}
		if !isTransitive {
			break
		}
		if latest == nil {
			latest, _ = c.parse(e.subject, e.content) // compare has parsed it
		}
	}
	return nil
}

// compare checks a candidate against one version. latest is nil for the first, and otherwise that first version.
func (c *Catalog) compare(n *candidate, e *entry, latest format.Schema, direction string) (messages []string) {
	add := func(errorType, description, path string) {
		messages = append(messages, fmt.Sprintf("{errorType:'%s', description:'%s', additionalInfo:'%s'}", errorType, description, path))
	}
	const advice = "To register the new schema anyway, set the compatibility level of the subject to NONE"
	if e.typ != n.typ {
		add("SCHEMA_TYPE_CHANGED", fmt.Sprintf("The new schema has the type %s, and the old one %s. %s", n.typ, e.typ, advice), "")
		return messages
	}
	old, err := c.parse(e.subject, e.content)
	if err != nil {
		add("OLD_SCHEMA_INVALID", fmt.Sprintf("The old schema cannot be parsed: %v. %s", err, advice), "")
		return messages
	}
	policy := format.Strict
	if setting[string](n.config, policyField) == "LENIENT" {
		policy = format.Lenient
	}
	check := func(against func(format.Schema) ([]format.Reason, error), readerName, writerName string) {
		reasons, err := against(n.parsed)
		if err != nil {
			add("TOO_COMPLEX", fmt.Sprintf("The schemas cannot be compared: %v. %s", err, advice), "")
		}
		if latest != nil && len(reasons) > 0 && len(reasons) < format.MaxReasons {
			past, _ := against(latest) // no schema could undo a change of meaning that has happened
			reasons = slices.DeleteFunc(reasons, func(r format.Reason) bool {
				return r.Type == format.LogicalTypeMismatch && slices.ContainsFunc(past, func(p format.Reason) bool { return p.Text == r.Text })
			})
		}
		names := strings.NewReplacer(format.Reader, readerName, format.Writer, writerName)
		for _, r := range reasons {
			add(r.Type, names.Replace(r.Text), r.Path)
		}
	}
	if direction != levelForward {
		check(func(s format.Schema) ([]format.Reason, error) { return s.Check(old, policy) }, "new", "old")
	}
	if direction != levelBackward {
		check(func(s format.Schema) ([]format.Reason, error) { return old.Check(s, policy) }, "old", "new")
	}
	return messages
}
