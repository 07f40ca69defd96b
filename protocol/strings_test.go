package protocol

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// eachString calls f with every string in v and the name of its field.
func eachString(v reflect.Value, field string, f func(field string, s reflect.Value)) {
	switch v = reflect.Indirect(v); v.Kind() {
	case reflect.String:
		f(field, v)
	case reflect.Slice:
		for i := range min(v.Len(), 1) {
			eachString(v.Index(i), field, f)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if sf := v.Type().Field(i); sf.IsExported() {
				eachString(v.Field(i), sf.Name, f)
			}
		}
	}
}

var longest = strings.Repeat("x", MaxStringBytes)

// overlong adds a byte to the compact string longest in a message, which kmsg refuses to encode, and to the size of a tagged field
// that holds only that string.
func overlong(message []byte) []byte {
	old, longer := kbin.AppendCompactString(nil, longest), kbin.AppendCompactBytes(nil, []byte(longest+"x"))
	tagged := func(b []byte) []byte { return append(kbin.AppendUvarint(nil, uint32(len(b))), b...) }
	return bytes.Replace(bytes.Replace(message, tagged(old), tagged(longer), 1), old, longer, 1)
}

// Every string of every flexible request, tagged ones too, may have MaxStringBytes and no more.
func TestRequestStringLimit(t *testing.T) {
	rnd := rand.New(rand.NewPCG(7, 8))
	eachRequest(func(name string, key, version int16) {
		if !IsFlexible(key, version) {
			return
		}
		decoders := []func([]byte) error{func(body []byte) error { return Decode(NewRequest(key, version), body) }}
		switch key {
		case keyProduce:
			decoders = append(decoders, func(body []byte) error { return new(ProduceRequest).Decode(version, body, MaxElements) })
		case keyFetch:
			decoders = append(decoders, func(body []byte) error { return new(FetchRequest).Decode(version, body) })
		}
		req := NewRequest(key, version)
		fill(reflect.ValueOf(req).Elem(), rnd)
		eachString(reflect.ValueOf(req), "", func(field string, s reflect.Value) {
			defer s.SetString(s.String())
			for _, n := range []int{MaxStringBytes, MaxStringBytes + 1} {
				s.SetString(longest)
				body := req.AppendTo(nil)
				if len(body) < n {
					return // not a field of this version
				}
				if n > MaxStringBytes {
					body = overlong(body)
				}
				for _, decode := range decoders {
					if err := decode(body); errors.Is(err, ErrLimit) != (n > MaxStringBytes) {
						t.Errorf("%s: %s of %d bytes: %v", name, field, n, err)
					}
				}
			}
		})
	})
}

// A long name may apply to few entries only. The entries of its neighbors do not count.
func TestLongNamesApplyToFewEntries(t *testing.T) {
	const few = maxRepeatedBytes / MaxStringBytes
	for _, tt := range []struct {
		nameBytes, partitions int
		ok                    bool
	}{{longNameBytes, 100_000, true}, {MaxStringBytes, few, true}, {MaxStringBytes, few + 1, false}} {
		produce, fetch := &kmsg.ProduceRequest{Version: 9}, &kmsg.FetchRequest{Version: 11}
		for name, n := range map[string]int{strings.Repeat("x", tt.nameBytes): tt.partitions, "short": 10_000} {
			partitions := make([]kmsg.ProduceRequestTopicPartition, n)
			produce.Topics = append(produce.Topics, kmsg.ProduceRequestTopic{Topic: name, Partitions: partitions})
			fetch.Topics = append(fetch.Topics, kmsg.FetchRequestTopic{Topic: name, Partitions: make([]kmsg.FetchRequestTopicPartition, n)})
		}
		commit := &kmsg.OffsetCommitRequest{Version: 8, Group: strings.Repeat("x", tt.nameBytes), Topics: []kmsg.OffsetCommitRequestTopic{
			{Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, tt.partitions-1)},
		}}
		for range 2 {
			slices.Reverse(produce.Topics)
			slices.Reverse(fetch.Topics)
			for i, err := range []error{
				Decode(NewRequest(keyProduce, 9), produce.AppendTo(nil)), new(ProduceRequest).Decode(9, produce.AppendTo(nil), MaxElements),
				Decode(NewRequest(keyFetch, 11), fetch.AppendTo(nil)), new(FetchRequest).Decode(11, fetch.AppendTo(nil)),
				Decode(NewRequest(commit.Key(), 8), commit.AppendTo(nil)),
			} {
				if (err == nil) != tt.ok {
					t.Errorf("decoder %d: %d partitions under a name of %d bytes: %v", i, tt.partitions, tt.nameBytes, err)
				}
			}
		}
	}
}

func TestStoredStringsHaveNoLimit(t *testing.T) {
	value := kmsg.OffsetCommitValue{Version: 4, Metadata: longest}
	if err := commitValue.Check(overlong(value.AppendTo(nil))); err != nil {
		t.Error(err)
	}
}

// A response with a string that is too long is refused, or it can be read and only a message has changed.
func TestResponseStringLimit(t *testing.T) {
	rnd := rand.New(rand.NewPCG(9, 10))
	long := strings.Repeat("€", MaxStringBytes/3+1)
	eachRequest(func(name string, key, version int16) {
		resp := NewRequest(key, version).ResponseKind()
		fill(reflect.ValueOf(resp).Elem(), rnd)
		resp.SetVersion(version)
		header := AppendResponseHeader(nil, key, version, 1)
		eachString(reflect.ValueOf(resp), "", func(field string, s reflect.Value) {
			defer s.SetString(s.String())
			s.SetString(long)
			if resp.AppendTo(header) != nil {
				return // not a field of this version
			}
			isMessage := strings.Contains(field, "Message") || field == "StatusDetail"
			var fast []byte
			if produce, ok := resp.(*kmsg.ProduceResponse); ok && isMessage {
				fast = AppendProduceResponse(nil, 1, produce)
			}
			out, err := AppendResponse(nil, 1, resp)
			if errors.Is(err, ErrLongString) == isMessage {
				t.Errorf("%s: %s: %v", name, field, err)
			}
			if err != nil {
				return
			}
			got := NewRequest(key, version).ResponseKind()
			if err := got.ReadFrom(out[len(header):]); err != nil {
				t.Errorf("%s: %s: %v", name, field, err)
			}
			want := shorten(long)
			if !bytes.Contains(got.AppendTo(nil), []byte(want)) || fast != nil && !bytes.Contains(fast, []byte(want)) {
				t.Errorf("%s: %s does not arrive", name, field)
			}
		})
	})
	if s := shorten(long); len(s) > MaxStringBytes || !utf8.ValidString(s) {
		t.Errorf("shortened to %d bytes, valid UTF-8: %t", len(s), utf8.ValidString(s))
	}
}
