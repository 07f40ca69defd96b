package records

import (
	"bytes"
	"encoding/json"
	"fmt"
	"iter"
	"slices"
	"sync/atomic"

	"kserver/client/records/payload"
	"kserver/protocol/recordbatch"
)

// matcher decides which records match a query. It compares what the console shows, and also the raw
// bytes. It is safe for concurrent use.
type matcher struct {
	topic   string
	schemas payload.Schemas

	key    *wantedKey // nil for any key
	text   phrase
	filter []condition

	// problem is the first reason why a key or value could not be decoded.
	problem atomic.Pointer[string]
}

// maxPattern limits the bytes of the text and of the filter of a query.
const maxPattern = 4 << 10

func newMatcher(q Query) (*matcher, error) {
	if len(q.Text) > maxPattern || len(q.Filter) > maxPattern {
		return nil, &QueryError{fmt.Sprintf("the text and the filter may have at most %d bytes each", maxPattern)}
	}
	filter, err := parseFilter(q.Filter)
	if err != nil {
		return nil, err
	}
	m := &matcher{topic: q.Topic, schemas: q.Schemas, text: newPhrase(q.Text), filter: filter}
	if q.Key != "" {
		m.key = newWantedKey(q.Key)
	}
	return m, nil
}

// selects reports whether the query has a key, a text or a filter. Only then are records decoded.
func (m *matcher) selects() bool { return m.key != nil || len(m.text.typed) > 0 || len(m.filter) > 0 }

func (m *matcher) wants(r *recordbatch.Record) bool {
	c := candidate{matcher: m, record: r}
	if m.key != nil && !c.hasKey() {
		return false
	}
	for _, cond := range m.filter {
		if !cond.holds(c.fields(cond.part, cond.path)) {
			return false
		}
	}
	return len(m.text.typed) == 0 || c.hasText()
}

// candidate is a record that is being matched. It decodes its key and its value at most once each.
type candidate struct {
	*matcher
	record  *recordbatch.Record
	decoded [2]shown // by part
}

// shown is the text that the console shows for a key or value, except for the indentation of JSON.
type shown struct {
	text     []byte
	format   string // as in payload.Shown; asText also for JSON that needed no decoding
	protobuf []byte // as in payload.Shown
}

const asText = "text"

// show decodes the key or the value.
func (c *candidate) show(p part) shown {
	if c.decoded[p].format != "" {
		return c.decoded[p]
	}
	key, value := payload.Input{Bytes: c.record.Key}, payload.Input{}
	keyHeader, valueHeader := schemaHeaders(c.record)
	key.SchemaHeader = keyHeader
	in := key
	if p == valuePart {
		value = payload.Input{Bytes: c.record.Value, SchemaHeader: valueHeader}
		in, key.SchemaHeader = value, nil
	}
	if in.Bytes != nil && in.SchemaHeader == nil && payload.IsText(in.Bytes) {
		c.decoded[p] = shown{text: in.Bytes, format: asText}
		return c.decoded[p]
	}
	s, v := payload.Record(c.topic, key, value, c.schemas)
	if p == valuePart {
		s = v
	}
	if problem := s.Problem; problem != "" {
		c.problem.CompareAndSwap(nil, &problem)
	}
	c.decoded[p] = shown{[]byte(s.Text), s.Format, s.Protobuf}
	return c.decoded[p]
}

// showHeader decodes the value of a header.
func showHeader(value []byte) shown {
	if value != nil && payload.IsText(value) {
		return shown{text: value, format: asText}
	}
	s := payload.Header(value)
	return shown{text: []byte(s.Text), format: s.Format}
}

func (c *candidate) hasText() bool {
	has := func(raw []byte, s shown) bool {
		return c.text.in(s.text) || s.format != asText && bytes.Contains(raw, c.text.typed)
	}
	if has(c.record.Value, c.show(valuePart)) || has(c.record.Key, c.show(keyPart)) {
		return true
	}
	for h := range c.record.Headers() {
		if c.text.in([]byte(h.Key)) || has(h.Value, showHeader(h.Value)) {
			return true
		}
	}
	return false
}

// fields returns the values that a condition applies to.
func (c *candidate) fields(p part, path string) iter.Seq[payload.Field] {
	if p == headerPart {
		r := *c.record
		return func(yield func(payload.Field) bool) {
			for h := range r.Headers() {
				if h.Key == path && !yield(showHeader(h.Value).whole()) {
					return
				}
			}
		}
	}
	switch s := c.show(p); {
	case path == "":
		return slices.Values([]payload.Field{s.whole()})
	case s.format == payload.FormatProtobuf && '0' <= path[0] && path[0] <= '9': // no name begins with a digit
		return payload.ProtobufFields(s.protobuf, path)
	default:
		return payload.JSONFields(s.text, path)
	}
}

// whole returns all of the text as one field.
func (s shown) whole() payload.Field {
	if s.format == payload.FormatNull {
		return payload.Field{Text: "null"}
	}
	var text string
	if !bytes.HasPrefix(s.text, []byte(`"`)) || json.Unmarshal(s.text, &text) != nil {
		text = string(s.text)
	}
	return payload.Field{Text: text, Quoted: true}
}
