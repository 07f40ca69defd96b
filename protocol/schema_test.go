package protocol

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// fill sets every exported field of v to a random non-zero value, so that fields omitted at their
// default are encoded too.
func fill(v reflect.Value, rnd *rand.Rand) {
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		v.SetInt(1 + rnd.Int64N(100))
	case reflect.Uint16:
		v.SetUint(1 + rnd.Uint64N(100))
	case reflect.Float64:
		v.SetFloat(rnd.Float64())
	case reflect.String:
		v.SetString(fmt.Sprintf("s%d", rnd.IntN(1000)))
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), rnd)
	case reflect.Array:
		for i := range v.Len() {
			v.Index(i).SetUint(1 + rnd.Uint64N(100))
		}
	case reflect.Slice:
		n := 1 + rnd.IntN(3)
		v.Set(reflect.MakeSlice(v.Type(), n, n))
		for i := range n {
			if v.Type().Elem().Kind() == reflect.Uint8 {
				v.Index(i).SetUint(rnd.Uint64N(256))
			} else {
				fill(v.Index(i), rnd)
			}
		}
	case reflect.Struct:
		if tags, ok := v.Addr().Interface().(*kmsg.Tags); ok {
			if rnd.IntN(4) == 0 {
				tags.Set(100+uint32(rnd.IntN(5)), []byte{1, 2})
			}
			return
		}
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() && v.Type().Field(i).Name != "Version" {
				fill(v.Field(i), rnd)
			}
		}
	}
}

// eachRequest calls f with every key and version that has a shape.
func eachRequest(f func(name string, key, version int16)) {
	for i := range shapes {
		for version := shapes[i].min; version <= shapes[i].max; version++ {
			f(fmt.Sprintf("%s v%d", kmsg.NameForKey(shapes[i].key), version), shapes[i].key, version)
		}
	}
}

// TestShapes encodes random requests of every key and version with kmsg. The layout must match their
// length exactly and reject them if one byte is missing. The result of Decode must encode to the same
// bytes, with or without trailing bytes.
func TestShapes(t *testing.T) {
	rnd := rand.New(rand.NewPCG(3, 4))
	eachRequest(func(name string, key, version int16) {
		for range 20 {
			req := NewRequest(key, version)
			if req == nil || req.GetVersion() != version || req.IsFlexible() != IsFlexible(key, version) {
				t.Fatalf("%s: request %+v", name, req)
			}
			if version > req.MaxVersion() {
				t.Fatalf("%s: kmsg ends at %d", name, req.MaxVersion())
			}
			fill(reflect.ValueOf(req).Elem(), rnd)
			body := req.AppendTo(nil)
			l := layoutOf(key, version)
			c := checker{flexible: l.flexible}
			if rest, ok := c.fields(l.fields, body); !ok || len(rest) > 0 {
				t.Fatalf("%s: layout does not fit % x of %+v", name, body, req)
			}
			if _, ok := l.check(body[:max(len(body)-1, 0)]); ok && len(body) > 0 {
				t.Errorf("%s: a byte less is accepted", name)
			}
			for how, decode := range map[string]func(kmsg.Request, []byte) error{"Decode": Decode, "DecodeAliased": DecodeAliased} {
				again := NewRequest(key, version)
				if err := decode(again, body); err != nil {
					t.Fatalf("%s: %s: %v", name, how, err)
				}
				if got := again.AppendTo(nil); !bytes.Equal(got, body) {
					t.Fatalf("%s: %s: encodes to\n% x, was\n% x", name, how, got, body)
				}
				again = NewRequest(key, version)
				if err := decode(again, append(bytes.Clone(body), 1, 0, 0)); err != nil {
					t.Fatalf("%s: %s: with bytes after the body: %v", name, how, err)
				}
				if got := again.AppendTo(nil); !bytes.Equal(got, body) {
					t.Fatalf("%s: %s: with bytes after the body: encodes to\n% x, was\n% x", name, how, got, body)
				}
			}
		}
	})
}

// TestShapesCoverKmsg finds APIs a new kmsg knows and the table does not.
func TestShapesCoverKmsg(t *testing.T) {
	without := map[int16]string{4: "removed", 5: "removed", 6: "removed", 7: "removed"}
	for key := range int16(kmsg.MaxKey + 1) {
		r, ok := KnownVersions(key)
		if _, removed := without[key]; ok == removed {
			t.Errorf("key %d: known %t", key, ok)
		}
		if ok && r.Max != kmsg.RequestForKey(key).MaxVersion() {
			t.Errorf("%s: shapes end at %d, kmsg at %d", kmsg.NameForKey(key), r.Max, kmsg.RequestForKey(key).MaxVersion())
		}
	}
	own := len(PrivateKeys) + 1 // and RaftMessages
	if kmsg.MaxKey != shapes[len(shapes)-own-1].key {
		t.Errorf("kmsg ends at key %d", kmsg.MaxKey)
	}
	if _, ok := KnownVersions(-1); ok {
		t.Error("key -1 is known")
	}
	if NewRequest(maxKey+1, 0) != nil || NewRequest(0, 2) != nil || NewRequest(0, 14) != nil {
		t.Error("unknown version accepted")
	}
}

// Nothing decoded by Decode may change when the frame is used again.
func TestDecodeDoesNotAlias(t *testing.T) {
	rnd := rand.New(rand.NewPCG(5, 6))
	eachRequest(func(name string, key, version int16) {
		req := NewRequest(key, version)
		fill(reflect.ValueOf(req).Elem(), rnd)
		body := req.AppendTo(nil)
		got, want := NewRequest(key, version), NewRequest(key, version)
		frame := bytes.Clone(body)
		if err := errors.Join(Decode(got, frame), Decode(want, body)); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		for i := range frame {
			frame[i] = 0xAA
		}
		if diff := cmp.Diff(want, got, cmp.AllowUnexported(kmsg.Tags{})); diff != "" {
			t.Errorf("%s: changed with the frame:\n%s", name, diff)
		}
	})
}

// An element count without elements must cost nothing.
func TestHostileCounts(t *testing.T) {
	huge := binary.AppendUvarint(nil, 1<<32-1)
	produce := []byte{0, 0xff, 0xff, 0, 0, 0, 1} // transactional id, acks, timeout
	elements := func(n int) []byte {
		b := kbin.AppendCompactArrayLen(nil, n) // DescribeGroups v5: group names
		return append(append(b, bytes.Repeat([]byte{1}, n)...), 0, 0)
	}
	tags := func(n int) []byte {
		b := kbin.AppendUvarint([]byte{1, 0}, uint32(n))
		return append(b, bytes.Repeat([]byte{99, 0}, n)...)
	}
	for _, tt := range []struct {
		name         string
		key, version int16
		body         []byte
		ok           bool
	}{
		{"tags, no bytes", 15, 5, append([]byte{1, 0}, huge...), false},
		{"topics, no bytes", 0, 9, append(bytes.Clone(produce), huge...), false},
		{"topics, too few bytes", 0, 9, append(kbin.AppendCompactArrayLen(bytes.Clone(produce), 1000), make([]byte, 1500)...), false},
		{"negative array", 0, 3, []byte{0xff, 0xff, 0, 1, 0, 0, 0, 1, 0xff, 0xff, 0xff, 0xff}, true},
		{"smallest array", 0, 3, []byte{0xff, 0xff, 0, 1, 0, 0, 0, 1, 0x80, 0, 0, 0}, true},
		{"elements at the limit", 15, 5, elements(MaxElements), true},
		{"elements above the limit", 15, 5, elements(MaxElements + 1), false},
		{"tags at the limit", 15, 5, tags(maxUnknownTags), true},
		{"tags above the limit", 15, 5, tags(maxUnknownTags + 1), false},
		{"overlong varint", 15, 5, []byte{0x80, 0x80, 0x80, 0x80, 0x80, 0}, false},
		{"known tag too long", 1, 18, nil, false},
	} {
		// Check must reject the body before kmsg allocates or loops for a count. Each element that it accepts
		// takes at least one byte.
		checked, err := Check(tt.key, tt.version, tt.body)
		if (err == nil) != tt.ok || checked.Elements > len(tt.body) {
			t.Fatalf("%s: %d elements in %d bytes, error %v", tt.name, checked.Elements, len(tt.body), err)
		}
		err = Decode(NewRequest(tt.key, tt.version), tt.body)
		if (err == nil) != tt.ok {
			t.Errorf("%s: %v", tt.name, err)
		}
		if err != nil && !isRefusal(err) {
			t.Errorf("%s: error %v", tt.name, err)
		}
	}
	if err := Decode(&kmsg.ProduceRequest{Version: 2}, nil); !errors.Is(err, ErrUnknownAPI) {
		t.Errorf("Produce v2: %v", err)
	}
}

// isRefusal reports whether err is one of the errors for a request body.
func isRefusal(err error) bool { return errors.Is(err, ErrMalformed) || errors.Is(err, ErrLimit) }

// TestLimitIsNamed sends one partition more than a request may have, through each decoder.
func TestLimitIsNamed(t *testing.T) {
	offsets := &kmsg.ListOffsetsRequest{Version: 1, Topics: make([]kmsg.ListOffsetsRequestTopic, 1)}
	offsets.Topics[0].Partitions = make([]kmsg.ListOffsetsRequestTopicPartition, MaxElements)
	fetch := &kmsg.FetchRequest{Version: 4, Topics: make([]kmsg.FetchRequestTopic, 1)}
	fetch.Topics[0].Partitions = make([]kmsg.FetchRequestTopicPartition, MaxElements)
	produce := &kmsg.ProduceRequest{Version: 3, Topics: make([]kmsg.ProduceRequestTopic, 1)}
	produce.Topics[0].Partitions = make([]kmsg.ProduceRequestTopicPartition, MaxElements)
	for api, err := range map[string]error{
		"ListOffsets version 1": Decode(NewRequest(offsets.Key(), 1), offsets.AppendTo(nil)),
		"Fetch version 4":       new(FetchRequest).Decode(4, fetch.AppendTo(nil)),
		"Produce version 3":     new(ProduceRequest).Decode(3, produce.AppendTo(nil), MaxElements),
	} {
		if want := api + " has more than 262144 array elements"; !errors.Is(err, ErrLimit) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
