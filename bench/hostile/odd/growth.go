package odd

import (
	"encoding/binary"
	"reflect"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// growth chooses arrays of req and returns a function that grows them, or nil if there are none.
// Sometimes it also makes a string long. A long string inside the entries makes them large; a long
// string outside shows whether the broker copies it for each entry.
func (s *Scene) growth(req kmsg.Request) func(n, maxBytes int) bool {
	var arrays, texts []site
	for _, at := range sitesOf(nil, reflect.ValueOf(req), "") {
		switch {
		case !isSent(req, at):
		case isArray(at.Type()) && at.Len() > 0:
			arrays = append(arrays, at)
		case isString(at.Type()):
			texts = append(texts, at)
		}
	}
	if len(arrays) == 0 {
		return nil
	}
	if len(texts) > 0 && s.oneIn(3) {
		text := detach(pick(s.Generator, texts...).Value)
		text.SetString(s.longString(text.String(), pick(s.Generator, 4_000, protocol.MaxStringBytes-10)))
	}
	chosen := []site{pick(s.Generator, arrays...)}
	if other := pick(s.Generator, arrays...); s.oneIn(3) && !contains(other, chosen[0]) && !contains(chosen[0], other) {
		chosen = append(chosen, other)
	}
	var steps []func(int, int) bool
	for _, at := range chosen {
		steps = append(steps, grower(req, at, s.oneIn(2)))
	}
	return func(n, maxBytes int) bool {
		whole := true
		for _, step := range steps {
			whole = step(n, maxBytes) && whole
		}
		return whole
	}
}

// grower returns a function that replaces the entries of an array by n copies of the first one.
func grower(req kmsg.Request, array site, distinct bool) func(n, maxBytes int) bool {
	first := array.Index(0)
	array.Set(array.Slice(0, 0))
	without := len(req.AppendTo(nil))
	array.Set(array.Slice(0, 1))
	entryBytes := len(req.AppendTo(nil)) - without
	return func(n, maxBytes int) bool {
		whole := n*entryBytes <= maxBytes
		if !whole {
			n = max(1, maxBytes/entryBytes)
		}
		array.Set(reflect.MakeSlice(array.Type(), n, n))
		for i := range n {
			if array.Index(i).Set(first); distinct && i > 0 {
				vary(array.Index(i), i)
			}
		}
		return whole
	}
}

// vary makes the key of an entry unique: its name and id, or else its first number.
func vary(v reflect.Value, i int) {
	switch t := v.Type(); {
	case isString(t):
		v = detach(v)
		v.SetString(v.String() + "-" + strconv.Itoa(i))
	case v.CanInt():
		v.SetInt(v.Int() + int64(i))
	case t.Kind() == reflect.Array && !v.IsZero():
		binary.BigEndian.PutUint32(v.Bytes(), uint32(i))
	case isArray(t) && v.Len() > 0:
		v.Set(deepCopy(v))
		vary(v.Index(0), i)
	case t.Kind() == reflect.Struct:
		fields := fieldsOf(t)
		key := fields[0]
		for _, f := range fields {
			if f.Name == "ResourceName" || f.Name == "Name" {
				key = f
			}
		}
		vary(v.Field(key.Index[0]), i)
		if id := v.FieldByName("TopicID"); id.IsValid() {
			vary(id, i)
		}
	}
}

// isSent reports whether the site exists in the request's version.
func isSent(req kmsg.Request, at site) bool {
	old := reflect.ValueOf(at.Interface())
	defer at.Set(old)
	with := len(req.AppendTo(nil))
	at.SetZero()
	return len(req.AppendTo(nil)) != with
}

// contains reports whether inner is outer or lies within it.
func contains(outer, inner site) bool {
	return slices.ContainsFunc(sitesOf(nil, outer.Value, ""), func(at site) bool { return at.Addr().Equal(inner.Addr()) })
}
