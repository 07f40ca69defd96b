package records

import (
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/protocol/recordbatch"
)

// A key is found in each form that a user can copy from a list, and exact white space still counts on one line.
func TestCopiedKey(t *testing.T) {
	long := strings.Repeat("x", 300)
	for _, c := range []struct {
		typed, key string
		want       bool
	}{
		{"01 61 62", "\x01ab", true}, {" 00000000  01 61 62 ", "\x01ab", true}, {"0x016162", "\x01ab", true}, {"0x", "", true},
		{"01 61", "\x01ab", false}, {"42", "B", false}, {"42", "\x00\x00\x00*", true}, {"00 00 00 2A", "\x00\x00\x00*", true},
		{"12345678", "\x12\x34\x56\x78", false}, {" ", "", false},
		{"a b", "a\r\n  b", true}, {"a b", "a\u00a0b", true}, {"a b", "a  b", false}, {"a", "a ", false}, {"ab", "a\nb", false},
		{long + "…", long + "y", true}, {long + "…", "y" + long, false}, {long, long + "y", false}, {"wait…", "waiting", false},
	} {
		if got := matches(t, Query{Key: c.typed}, &recordbatch.Record{Key: []byte(c.key)}); got != c.want {
			t.Errorf("%.40q finds %.40q: %t", c.typed, c.key, got)
		}
	}
	if matches(t, Query{Key: "0x"}, &recordbatch.Record{}) {
		t.Error("the empty key finds a record without a key")
	}
}

// Hex digits find a binary key with or without the other columns of its dump, and tell its partition.
func TestKeyInHex(t *testing.T) {
	const seed, partitions = 1, 100
	random := rand.New(rand.NewPCG(seed, 0))
	for range 500 {
		key := []byte{0xff}
		for range random.IntN(40) {
			key = append(key, "\x00\xfe |0a\\"[random.IntN(7)])
		}
		dump := strings.ReplaceAll(hex.Dump(key), "\n", " ")
		usual := int32(kgo.StickyKeyPartitioner(nil).ForTopic("").Partition(&kgo.Record{Key: key}, partitions))
		for _, typed := range []string{dump, dump[len("00000000  "):], fmt.Sprintf("% x", key)} {
			m, err := newMatcher(Query{Key: typed})
			if err != nil || !m.wants(&recordbatch.Record{Key: key}) || !m.usualPartitions(partitions)[usual] {
				t.Fatalf("seed %d: %q does not find %q in its partition (%v)", seed, typed, key, err)
			}
		}
	}
}
