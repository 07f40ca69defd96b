package records

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client/records/payload"
)

// wantedKey is the key of a query. The user has typed it, or has copied it from a list of records.
type wantedKey struct {
	// encodings are the keys that the text can stand for: the text itself, a number in 4 or 8 bytes, or
	// bytes in hex. registered are those that follow the header of a schema registry, and need no schema.
	encodings, registered [][]byte
	// shown is the text after normalize.
	shown []byte
	// start is the text before the ellipsis of a shortened key, after flatten, or nil.
	start []byte
}

const (
	// registryHeader is the size of a schema registry's header: a zero byte and the schema ID.
	registryHeader = 5
	// minShortened is fewer bytes than a list shows of any long key. In a shorter text, an ellipsis is part of the key.
	minShortened = 100
	// noBreakSpace becomes a space when a browser copies it.
	noBreakSpace = "\u00a0"
)

func newWantedKey(text string) *wantedKey {
	avro := binary.AppendVarint(nil, int64(len(text)))
	k := &wantedKey{
		encodings:  [][]byte{[]byte(text)},
		registered: [][]byte{append(avro, text...), []byte(strconv.Quote(text))},
		shown:      normalize([]byte(text)),
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		if int64(int32(n)) == n {
			k.encodings = append(k.encodings, binary.BigEndian.AppendUint32(nil, uint32(n)))
		}
		k.encodings = append(k.encodings, binary.BigEndian.AppendUint64(nil, uint64(n)))
		k.registered = append(k.registered, binary.AppendVarint(nil, n))
	}
	if digits, ok := strings.CutPrefix(text, "0x"); ok {
		if b, err := hex.DecodeString(digits); err == nil {
			k.encodings = append(k.encodings, b)
		}
	}
	if b, ok := payload.ParseDump(text); ok && !payload.IsText(b) { // 42 is not the text "B"
		k.encodings = append(k.encodings, b)
	}
	if start, ok := strings.CutSuffix(strings.TrimSpace(text), "…"); ok && len(text) >= minShortened {
		k.start = flatten([]byte(start))
	}
	return k
}

// flatten removes the differences in white space between a text, its line in a list, and a copy of either.
func flatten(text []byte) []byte {
	return squeeze(bytes.ReplaceAll(text, []byte(noBreakSpace), []byte(" ")))
}

// normalize is like flatten, and also removes the differences in how JSON is escaped.
func normalize(text []byte) []byte { return flatten(unescape(text)) }

// isEncodedAs reports whether key is one of the encodings. That is faster than decoding the key.
func (k *wantedKey) isEncodedAs(key []byte) bool {
	has := func(list [][]byte, b []byte) bool {
		return slices.ContainsFunc(list, func(other []byte) bool { return bytes.Equal(other, b) })
	}
	hasSchemaID := len(key) > registryHeader && key[0] == 0
	return has(k.encodings, key) || (hasSchemaID && has(k.registered, key[registryHeader:]))
}

// isShownAs reports whether the user may have copied the wanted key from s.
func (k *wantedKey) isShownAs(s shown) bool {
	if k.start != nil && bytes.HasPrefix(flatten(s.text), k.start) {
		return true
	}
	isPlain := s.format == asText && !payload.StartsLikeJSON(s.text)
	if isPlain && !bytes.ContainsAny(s.text, "\r\n"+noBreakSpace) {
		return false // a copy of this text is exact, so its white space and backslashes count
	}
	return bytes.Equal(normalize(s.text), k.shown)
}

func (c *candidate) hasKey() bool {
	return c.record.Key != nil && (c.key.isEncodedAs(c.record.Key) || c.key.isShownAs(c.show(keyPart)))
}

// usualPartitions returns the partitions that Kafka's default partitioner chooses for the wanted key, if there is one.
func (m *matcher) usualPartitions(count int) map[int32]bool {
	if m.key == nil {
		return nil
	}
	usual := make(map[int32]bool)
	choose := kgo.StickyKeyPartitioner(nil).ForTopic(m.topic)
	for _, key := range m.key.encodings {
		usual[int32(choose.Partition(&kgo.Record{Key: key}, count))] = true
	}
	return usual
}
