package records

import (
	"encoding/binary"
	"maps"
	"strings"
	"testing"

	"kserver/protocol/recordbatch"
)

func TestPlace(t *testing.T) {
	for _, offsets := range []map[int32]int64{{0: 0}, {0: 5, 1: 1 << 40, 7: 3}, {1<<31 - 1: 1<<63 - 1}} {
		p := place{[16]byte{0: 1, 15: 255}, offsets}
		got, err := parsePlace(p.String())
		if err != nil || got.topic != p.topic || !maps.Equal(got.offsets, offsets) {
			t.Errorf("%v became %v (%v) by %q", p, got, err, p.String())
		}
		if strings.Trim(p.String(), "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_.") != "" {
			t.Errorf("%q does not fit into an address", p.String())
		}
	}
	id := strings.Repeat("0", 32) + "."
	for _, text := range []string{
		"", "!", id, id[2:] + "AAA", strings.Repeat("A", 32), id + "AA=", id + "gA", id + "AA", id + "____________________", id + "_____w8A",
	} {
		if got, err := parsePlace(text); err == nil {
			t.Errorf("%q is %v", text, got)
		}
	}
}

// TestMatchKey checks that a key matches by its displayed form, regardless of how the producer encoded it.
func TestMatchKey(t *testing.T) {
	named := string(binary.BigEndian.AppendUint32([]byte{0}, 7))
	for _, c := range []struct {
		typed, key string
		want       bool
	}{
		{"a", "a", true}, {"a", "ab", false}, {"a", "A", false}, {"", "a", true},
		{"42", "42", true}, {"42", "\x00\x00\x00\x2a", true}, {"42", "\x00\x00\x00\x00\x00\x00\x00\x2a", true}, {"-1", "\xff\xff\xff\xff", true},
		{"4294967296", "\x00\x00\x00\x00", false}, {"4294967296", "\x00\x00\x00\x01\x00\x00\x00\x00", true},
		{"0x00ff", "\x00\xff", true}, {"0x0", "0x0", true},
		{"ab", named + "\x04ab", true}, {"42", named + "\x54", true}, {"ab", named + `"ab"`, true}, {"ab", named + "ab", false},
		{`{ "a": "é" }`, `{"a":"\u00e9"}`, true}, {`{"a":1}`, `{"a":12}`, false}, {"a,b", "a, b", false},
		{`{ "currency": "USD", "cents": 1234, "note": "" }`, payment(""), true}, {`{ "currency": "USD" }`, payment(""), false},
	} {
		if got := matches(t, Query{Key: c.typed}, &recordbatch.Record{Key: []byte(c.key)}); got != c.want {
			t.Errorf("%q and %q: %t", c.typed, c.key, got)
		}
	}
	if matches(t, Query{Key: "a"}, &recordbatch.Record{}) {
		t.Error("a record without a key has one")
	}
}
