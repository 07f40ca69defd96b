//go:build e2e

package console

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"html"
	"math/rand/v2"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/schema"
)

func TestInterpretedBytesAreLabelled(t *testing.T) {
	b := open(t, "num.partitions", "1")
	b.produce(
		keySchema(avroLong, `"long"`),
		&kgo.Record{Topic: "t", Key: []byte("41"), Value: []byte(`"plain"`), Headers: []kgo.RecordHeader{{Key: "h", Value: []byte("40")}}},
		&kgo.Record{Topic: "t", Key: []byte{0, 0, 0, 42}, Value: []byte{1, 2, 3}},
		&kgo.Record{Topic: "t", Key: []byte{0, 0, 0, 0, 0, 0, 0, 43}, Headers: []kgo.RecordHeader{{Key: "h", Value: []byte{0, 0, 0, 44}}}},
		&kgo.Record{Topic: "t", Key: binary.AppendVarint(withSchema(avroLong), 45)},
	)
	text := withoutTags(b.get(http.StatusOK, "/messages?topic=t"))
	shows(t, text, "key 41\n\"plain\"", "h=40", "32-bit number 42", "bytes in hex 00000000  01 02 03", "64-bit number 43",
		"h=32-bit number 44", "Avro 45")
	shows(t, withoutTags(b.get(http.StatusOK, messageAddress("/message", "t", 0, 2))), "32-bit number 44")
}

// The ids of the schemas of keys.
const (
	avroLong = iota + 1
	avroString
	avroRecord
	protobufMessage
)

func keySchema(id int, text string) *kgo.Record {
	schemaType := "AVRO"
	if id == protobufMessage {
		schemaType = "PROTOBUF"
	}
	return &kgo.Record{
		Topic: "_schemas", Key: fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":"t-key","version":%d}`, id),
		Value: fmt.Appendf(nil, `{"id":%d,"schemaType":%q,"schema":%q}`, id, schemaType, text),
	}
}

func withSchema(id byte) []byte { return []byte{0, 0, 0, 0, id} }

// randomKey returns a record whose key has one of the formats that the list can show.
func randomKey(random *rand.Rand) *kgo.Record {
	size := 1 + random.IntN([]int{3, 8, 20, 20, 400, 6000}[random.IntN(6)])
	pieces := []string{
		"a", "B", "42", "é", "😀", "…", " ", "  ", "\u00a0", "\t", "\n", "\r\n", "\r", `\`, `\n`, `"`, "{", ":", "|", "<",
	}
	text, raw := "", make([]byte, size)
	for i := range size {
		text += pieces[random.IntN(len(pieces))]
		raw[i] = byte(random.Uint32())
	}
	object, _ := json.Marshal(map[string]any{"name": text, "ids": []int{size, 1}})
	avroText := append(binary.AppendVarint(nil, int64(len(text))), text...)
	protobuf := append(binary.AppendUvarint([]byte{0, 0x0a}, uint64(len(text))), text...)
	keys := [][]byte{
		[]byte(text), []byte(text), raw, append([]byte(text), 0), object,
		binary.BigEndian.AppendUint32(nil, random.Uint32()), binary.BigEndian.AppendUint64(nil, random.Uint64()),
		binary.AppendVarint(withSchema(avroLong), random.Int64()), append(withSchema(avroString), avroText...),
		append(withSchema(avroRecord), avroText...), append(withSchema(protobufMessage), protobuf...),
	}
	return &kgo.Record{Topic: "t", Key: keys[random.IntN(len(keys))]}
}

var (
	tags = regexp.MustCompile(`<[^>]*>`)
	// listedKey matches the offset of a message in the list, and its key; keyText matches the key's line and its unfolded text.
	listedKey = regexp.MustCompile(`(?s)>0 : (\d+)</a>.*?<div class="key">(.*?)</div>`)
	keyText   = regexp.MustCompile(`(?s)<bdi[^>]*>(.*?)</bdi>|<pre[^>]*>\n(.*?)</pre>`)
)

func withoutTags(markup string) string { return html.UnescapeString(tags.ReplaceAllString(markup, "")) }

// pasted returns what a field of one line holds after Chromium has copied text from a page into it.
func pasted(text string) string {
	return strings.NewReplacer("\r\n", " ", "\r", " ", "\n", " ", "\u00a0", " ").Replace(strings.TrimRight(text, "\r\n"))
}

// Every key is found by each text that the list shows for it.
func TestListedKeysAreFound(t *testing.T) {
	const seed, count = 1, 120
	b := open(t, "num.partitions", "1")
	b.produce(
		keySchema(avroLong, `"long"`), keySchema(avroString, `"string"`),
		keySchema(avroRecord, `{"type":"record","name":"K","fields":[{"name":"name","type":"string"}]}`),
		keySchema(protobufMessage, `syntax = "proto3"; message K { string name = 1; }`),
	)
	// A Protobuf message without fields has no bytes if a header names its schema.
	list := []*kgo.Record{
		{Topic: "t", Key: []byte{}, Headers: []kgo.RecordHeader{{Key: schema.KeyHeader, Value: append(withSchema(protobufMessage), 0)}}},
	}
	random := rand.New(rand.NewPCG(seed, 0))
	for len(list) < count {
		list = append(list, randomKey(random))
	}
	b.produce(list...)

	rows := listedKey.FindAllStringSubmatch(b.get(http.StatusOK, "/messages?topic=t&order=old&limit=1000"), -1)
	if len(rows) != count {
		t.Fatalf("%d messages are listed, want %d", len(rows), count)
	}
	for i, row := range rows {
		for _, text := range keyText.FindAllString(row[2], -1) {
			typed := pasted(strings.TrimPrefix(withoutTags(text), "\n"))
			if typed != "" && !slices.Contains(b.offsetsOfKey(typed), row[1]) {
				t.Errorf("seed %d: %.80q does not find the key %.80q at offset %d", seed, typed, list[i].Key, i)
			}
		}
	}
}

// offsetsOfKey returns the offsets that a search for a key finds in the topic t.
func (b *browser) offsetsOfKey(typed string) (offsets []string) {
	b.t.Helper()
	page := b.get(http.StatusOK, "/messages?topic=t&order=old&limit=1000&key="+url.QueryEscape(typed))
	for _, row := range listedKey.FindAllStringSubmatch(page, -1) {
		offsets = append(offsets, row[1])
	}
	return offsets
}
