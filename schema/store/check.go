package store

import (
	"context"

	"kserver/schema"
	"kserver/schema/catalog"
)

// Strategy says how the subject of a record is named.
type Strategy uint8

// The strategies.
const (
	TopicName       Strategy = iota // TOPIC-key or TOPIC-value
	RecordName                      // the name of a record in the schema
	TopicRecordName                 // TOPIC-NAME
)

// Subject describes the subject that the schema of a key or a value must be registered in.
type Subject struct {
	Context  string // "" or "." for the default context, else ".name"
	Topic    string
	Key      bool
	Strategy Strategy
}

// Verdict says whether an id is that of a version of a subject. A soft-deleted version does not count.
type Verdict uint8

// The verdicts.
const (
	Unknown Verdict = iota
	Valid
	Invalid
)

// Check never blocks or parses. It returns Valid or Unknown, because an id that is missing here may just have been
// registered on another node.
func (s *Store) Check(id schema.ID, want Subject) Verdict {
	if now := s.current.Load(); now != nil && want.has(now.catalog, id, false) {
		return Valid
	}
	return Unknown
}

// Resolve decides what Check cannot, and returns Valid or Invalid. After Valid, Check usually knows the answer too.
//
// Errors: those of View.
func (s *Store) Resolve(ctx context.Context, id schema.ID, want Subject) (Verdict, error) {
	if now := s.current.Load(); now != nil {
		if verdict, err := s.judge(ctx, now.catalog, id, want); verdict != Invalid {
			return verdict, err
		}
	}
	now, err := s.catchUp(ctx, s.config.Timeout)
	if err != nil {
		return Unknown, err
	}
	return s.judge(ctx, now.catalog, id, want)
}

// judge parses one schema at a time, because any producer can ask for it.
func (s *Store) judge(ctx context.Context, c *catalog.Catalog, id schema.ID, want Subject) (Verdict, error) {
	if want.Strategy != TopicName {
		select {
		case s.parser <- struct{}{}:
			defer func() { <-s.parser }()
		case <-ctx.Done():
			return Unknown, ctx.Err()
		}
	}
	if want.has(c, id, true) {
		return Valid, nil
	}
	return Invalid, nil
}

func (want Subject) has(c *catalog.Catalog, id schema.ID, mayParse bool) bool {
	in := func(name string) bool { return c.Has(c.Alias(catalog.Join(want.Context, name)), id) }
	switch {
	case want.Strategy == TopicName && want.Key:
		return in(want.Topic + "-key")
	case want.Strategy == TopicName:
		return in(want.Topic + "-value")
	}
	for _, name := range c.RecordNames(want.Context, id, mayParse) {
		if want.Strategy == TopicRecordName {
			name = want.Topic + "-" + name
		}
		if in(name) {
			return true
		}
	}
	return false
}
