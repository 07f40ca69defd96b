package records

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client/records/payload"
	"kserver/protocol/recordbatch"
)

// matcher decides which records match a query. It compares what the console shows, and also the raw
// bytes. It is safe for concurrent use.
type matcher struct {
	topic   string
	schemas payload.Schemas

	// keys are the encodings of the wanted key: the text itself, a number in 4 or 8 bytes, or the raw
	// bytes that 0x and hexadecimal digits give. registered are those that follow the header of a
	// schema registry, and need no schema. shownKey is the key, normalized like a phrase.
	keys, registered [][]byte
	shownKey         []byte
	text             phrase
	filter           []condition

	// problem is the first reason why a key or value could not be decoded.
	problem atomic.Pointer[string]
}

const (
	// registryHeader is the size of a schema registry's header: a zero byte and the schema ID.
	registryHeader = 5
	// maxPattern limits the bytes of the text and of the filter of a query.
	maxPattern = 4 << 10
)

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
		m.setKey(q.Key)
	}
	return m, nil
}

func (m *matcher) setKey(key string) {
	m.keys, m.shownKey = [][]byte{[]byte(key)}, squeeze(unescape([]byte(key)))
	avro := binary.AppendVarint(nil, int64(len(key)))
	m.registered = [][]byte{append(avro, key...), []byte(strconv.Quote(key))}
	if n, err := strconv.ParseInt(key, 10, 64); err == nil {
		if int64(int32(n)) == n {
			m.keys = append(m.keys, binary.BigEndian.AppendUint32(nil, uint32(n)))
		}
		m.keys = append(m.keys, binary.BigEndian.AppendUint64(nil, uint64(n)))
		m.registered = append(m.registered, binary.AppendVarint(nil, n))
	}
	if digits, ok := strings.CutPrefix(key, "0x"); ok {
		if b, err := hex.DecodeString(digits); err == nil {
			m.keys = append(m.keys, b)
		}
	}
}

// usualPartitions returns the partitions that Kafka's default partitioner chooses for the key.
func (m *matcher) usualPartitions(count int) map[int32]bool {
	usual := make(map[int32]bool)
	choose := kgo.StickyKeyPartitioner(nil).ForTopic(m.topic)
	for _, key := range m.keys {
		usual[int32(choose.Partition(&kgo.Record{Key: key}, count))] = true
	}
	return usual
}

// selects reports whether the query has a key, a text or a filter. Only then are records decoded.
func (m *matcher) selects() bool { return m.keys != nil || len(m.text.typed) > 0 || len(m.filter) > 0 }

func (m *matcher) wants(r *recordbatch.Record) bool {
	c := candidate{matcher: m, record: r}
	if m.keys != nil && !c.hasKey() {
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

func (c *candidate) hasKey() bool {
	key := c.record.Key
	is := func(encodings [][]byte, key []byte) bool {
		return slices.ContainsFunc(encodings, func(k []byte) bool { return bytes.Equal(k, key) })
	}
	if len(key) == 0 {
		return false
	}
	if is(c.keys, key) || len(key) > registryHeader && key[0] == 0 && is(c.registered, key[registryHeader:]) {
		return true
	}
	s := c.show(keyPart)
	if s.format == asText && !payload.StartsLikeJSON(s.text) {
		return false // in plain text, white space and backslashes count
	}
	return bytes.Equal(squeeze(unescape(s.text)), c.shownKey)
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
