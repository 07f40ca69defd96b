package records

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/protocol/recordbatch"
)

// matcher decides which records match.
//
// A key must match in full. Users type it as it is displayed, so it may be the text itself, a number
// encoded in 4 or 8 bytes, or either in a schema registry's wire format. 0x and hexadecimal digits
// give raw bytes. Text may occur anywhere in the key, the value or a header, and is case-sensitive.
type matcher struct {
	keys [][]byte
	// registered are the key's encodings after the schema registry header.
	registered [][]byte
	text       []byte
}

// registryHeader is the size of a schema registry's header: a zero byte and the schema ID.
const registryHeader = 5

func newMatcher(key, text string) matcher {
	m := matcher{text: []byte(text)}
	if key == "" {
		return m
	}
	m.keys = [][]byte{[]byte(key)}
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
	return m
}

func (m matcher) wants(r *recordbatch.Record) bool {
	return (m.keys == nil || m.hasKey(r.Key)) && (len(m.text) == 0 || m.hasText(r))
}

func (m matcher) hasKey(key []byte) bool {
	if key == nil {
		return false
	}
	for _, k := range m.keys {
		if bytes.Equal(k, key) {
			return true
		}
	}
	if len(key) > registryHeader && key[0] == 0 {
		for _, k := range m.registered {
			if bytes.Equal(k, key[registryHeader:]) {
				return true
			}
		}
	}
	return false
}

func (m matcher) hasText(r *recordbatch.Record) bool {
	if bytes.Contains(r.Value, m.text) || bytes.Contains(r.Key, m.text) {
		return true
	}
	for h := range r.Headers() {
		if strings.Contains(h.Key, string(m.text)) || bytes.Contains(h.Value, m.text) {
			return true
		}
	}
	return false
}

// likely returns the partitions that Kafka's default partitioner would choose for the key.
func (m matcher) likely(topic string, partitions int) map[int32]bool {
	likely := make(map[int32]bool)
	choose := kgo.StickyKeyPartitioner(nil).ForTopic(topic)
	for _, key := range m.keys {
		likely[int32(choose.Partition(&kgo.Record{Key: key}, partitions))] = true
	}
	return likely
}
