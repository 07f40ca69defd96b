package protocol

import (
	"math"
	"math/rand/v2"
	"reflect"
	"runtime"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/internal/testkit/heaptest"
)

// lengthen makes every array of v longer, the inner ones less so, and leaves strings short. Such
// requests take the most memory per byte.
func lengthen(v reflect.Value, n int) {
	switch v.Kind() {
	case reflect.Struct:
		if tags, ok := v.Addr().Interface().(*kmsg.Tags); ok {
			*tags = kmsg.Tags{} // only a few unknown tags are allowed
			return
		}
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				lengthen(v.Field(i), n)
			}
		}
	case reflect.Pointer:
		if !v.IsNil() {
			lengthen(v.Elem(), n)
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 || v.Len() == 0 {
			return
		}
		lengthen(v.Index(0), max(n/20, 1))
		s := reflect.MakeSlice(v.Type(), n, n)
		for i := range n {
			s.Index(i).Set(v.Index(0))
		}
		v.Set(s)
	}
}

// allocates returns how many bytes f allocates. Other goroutines, including the runtime's, may
// allocate at the same time, so it takes the minimum of several measurements. It stops early at a
// result of at most enough bytes.
func allocates(enough int64, f func()) int64 {
	least := int64(math.MaxInt64)
	for try := 0; try < 20 && least > enough; try++ {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		f()
		runtime.ReadMemStats(&after)
		least = min(least, int64(after.TotalAlloc-before.TotalAlloc))
	}
	return least
}

// TestCheckedMemory checks that decoding takes at most the estimated memory, and not much less, for
// small and large requests of every key and version.
func TestCheckedMemory(t *testing.T) {
	if heaptest.Race {
		t.Skip("what the race detector allocates is not announced")
	}
	rnd := rand.New(rand.NewPCG(7, 8))
	eachRequest(func(name string, key, version int16) {
		for _, elements := range []int{1, 7, 400} {
			req := NewRequest(key, version)
			fill(reflect.ValueOf(req).Elem(), rnd)
			if elements > 1 {
				lengthen(reflect.ValueOf(req).Elem(), elements)
			}
			body := req.AppendTo(nil)
			c, err := Check(key, version, body)
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			var decode error
			took := allocates(c.Memory, func() { decode = c.Decode(NewRequest(key, version), body) })
			if decode != nil {
				t.Fatalf("%s: %v", name, decode)
			}
			if took > c.Memory {
				t.Errorf("%s: %d elements, %d bytes: takes %d bytes, %d were announced", name, c.Elements, len(body), took, c.Memory)
			}
			if elements > 100 && c.Memory > 4*took+1000 {
				t.Errorf("%s: %d elements, %d bytes: takes %d bytes only, %d were announced", name, c.Elements, len(body), took, c.Memory)
			}
		}
	})
}
