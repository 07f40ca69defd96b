package odd

import (
	"bytes"
	"math"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// site is a field of a request, or an entry of an array.
type site struct {
	reflect.Value
	field string
}

// sitesOf appends the sites in v, outer ones first.
func sitesOf(sites []site, v reflect.Value, field string) []site {
	if v.CanSet() && v.Kind() != reflect.Struct {
		sites = append(sites, site{v, field})
	}
	switch t := v.Type(); {
	case t.Kind() == reflect.Pointer && t.Elem().Kind() == reflect.Struct && !v.IsNil():
		return sitesOf(sites, v.Elem(), field)
	case t.Kind() == reflect.Struct:
		for _, f := range fieldsOf(t) {
			sites = sitesOf(sites, v.Field(f.Index[0]), f.Name)
		}
	case isArray(t):
		for i := range v.Len() {
			sites = sitesOf(sites, v.Index(i), field)
		}
	}
	return sites
}

// embed encodes a message that is nested in another message, sometimes with an odd value.
func (s *Scene) embed(message interface{ AppendTo([]byte) []byte }) []byte {
	if s.oneIn(8) {
		s.makeOdd(reflect.ValueOf(message))
	}
	return message.AppendTo(nil)
}

// makeOdd changes one site in v.
func (s *Scene) makeOdd(v reflect.Value) {
	sites := sitesOf(nil, v, "")
	if len(sites) == 0 {
		return
	}
	at := pick(s.Generator, sites...)
	if at.Kind() == reflect.Pointer {
		if !at.IsNil() && s.oneIn(4) || !isString(at.Type()) {
			at.SetZero()
			return
		}
		at.Value = detach(at.Value)
	}
	switch at.Kind() {
	case reflect.String:
		at.SetString(s.oddString(at.String(), at.field))
	case reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		s.oddInteger(at)
	case reflect.Uint16:
		at.SetUint(pick[uint64](s.Generator, 0, math.MaxUint16))
	case reflect.Float64:
		at.SetFloat(pick(s.Generator, 0, -1, 0.5, math.NaN(), math.Inf(1), math.MaxFloat64))
	case reflect.Bool:
		at.SetBool(!at.Bool())
	case reflect.Array:
		id := s.cfg.TopicID(pick(s.Generator, Topics()...))
		at.Set(reflect.ValueOf(pick(s.Generator, [16]byte{}, [16]byte{15: 1}, [16]byte{9, byte(s.rng.Uint32())}, id)))
	case reflect.Slice:
		if isArray(at.Type()) {
			s.oddArray(at)
		} else {
			p := at.Bytes()
			at.SetBytes(pick(s.Generator, nil, []byte{}, p[:len(p)/2], bytes.Repeat(p[:min(len(p), 1000)], pick(s.Generator, 2, 1000))))
		}
	}
}

func isString(t reflect.Type) bool {
	return t.Kind() == reflect.String || t.Kind() == reflect.Pointer && t.Elem().Kind() == reflect.String
}

// detach returns the string in v as a settable value. A pointer gets its own copy of the string.
func detach(v reflect.Value) reflect.Value {
	if v.Kind() != reflect.Pointer {
		return v
	}
	var s string
	if !v.IsNil() {
		s = v.Elem().String()
	}
	v.Set(reflect.ValueOf(&s))
	return v.Elem()
}

func (s *Scene) oddString(old, field string) string {
	g := s.Generator
	switch s.rng.IntN(8) {
	case 0, 1, 2:
		return s.longString(old, pick(g, protocol.MaxTopicNameLength, protocol.MaxTopicNameLength+1, 30_000,
			protocol.MaxStringBytes-1, protocol.MaxStringBytes, protocol.MaxStringBytes, protocol.MaxStringBytes))
	case 3, 4:
		return old + pick(g, ",", ":", "/", "-", ".", "_", "=", " ", "\x00", "\n") + pick(g, old, "0", "")
	case 5:
		return old + pick(g, "\xff", "é", "\U0001F600", "%s", "(", "\\")
	case 6:
		if !s.privileged && strings.HasPrefix(field, "Topic") {
			return pick(g, protocol.ConsumerOffsetsTopic, protocol.TransactionStateTopic, protocol.ClusterMetadataTopic)
		}
	}
	return pick(g, "", "", " ", "*", "..", "-1")
}

// longString lengthens old to n bytes, in one of the ways that keep a name, a number or a list valid.
func (s *Scene) longString(old string, n int) string {
	return stretch(old, n, pick(s.Generator, "x", "x", " ", ","+old))
}

// stretch appends filler to s as often as it fits into n bytes.
func stretch(s string, n int, filler string) string {
	return s + strings.Repeat(filler, max(0, n-len(s))/len(filler))
}

func (s *Scene) oddInteger(at site) {
	largest := int64(1)<<(at.Type().Bits()-1) - 1
	n := pick(s.Generator, at.Int()-1, at.Int()+1, -2, -1, 0, 1, 100, largest-1, largest, -largest-1)
	if !s.privileged || n != int64(s.cfg.NodeID) || at.field != "BrokerID" && at.field != "VoterID" {
		at.SetInt(n)
	}
}

// oddArray makes an array null or empty, or gives it an entry with zero values.
func (s *Scene) oddArray(at site) {
	t := at.Type()
	at.Set(pick(s.Generator, reflect.Zero(t), reflect.MakeSlice(t, 0, 0), reflect.Append(deepCopy(at.Value), reflect.Zero(t.Elem()))))
}

// repeatEntry repeats an entry of some array, exactly or with one difference.
func (s *Scene) repeatEntry(req kmsg.Request) {
	arrays := slices.DeleteFunc(sitesOf(nil, reflect.ValueOf(req), ""), func(at site) bool {
		return !isArray(at.Type()) || at.Len() == 0 || !isSent(req, at)
	})
	if len(arrays) == 0 {
		return
	}
	at := pick(s.Generator, arrays...)
	at.Set(reflect.Append(deepCopy(at.Value), deepCopy(at.Index(s.rng.IntN(at.Len())))))
	if !s.oneIn(3) {
		s.makeOdd(at.Index(at.Len() - 1))
	}
}

// deepCopy copies v with its arrays.
func deepCopy(v reflect.Value) reflect.Value {
	out := reflect.New(v.Type()).Elem()
	out.Set(v)
	switch {
	case v.Kind() == reflect.Struct:
		for _, f := range fieldsOf(v.Type()) {
			out.Field(f.Index[0]).Set(deepCopy(v.Field(f.Index[0])))
		}
	case isArray(v.Type()) && !v.IsNil():
		out.Set(reflect.MakeSlice(v.Type(), v.Len(), v.Len()))
		for i := range v.Len() {
			out.Index(i).Set(deepCopy(v.Index(i)))
		}
	}
	return out
}
