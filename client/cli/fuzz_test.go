package cli

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// FuzzScope checks that a parsed scope has the partitions given in the input.
func FuzzScope(f *testing.F) {
	f.Add("orders")
	f.Add("orders:0, 3,2147483647")
	f.Add(":1")
	f.Fuzz(func(t *testing.T, text string) {
		s, err := parseScope(text)
		if err != nil {
			return
		}
		again := s.topic
		for i, p := range s.partitions {
			if p < 0 {
				t.Errorf("partition %d", p)
			}
			again += []string{":", ","}[min(i, 1)] + strconv.Itoa(int(p))
		}
		if back, err := parseScope(again); err != nil || back.topic != s.topic || !slices.Equal(back.partitions, s.partitions) {
			t.Errorf("%q came back as %+v, %v", again, back, err)
		}
	})
}

// FuzzQuotas checks that a parsed quota has a known name and a value that can be sent to a broker.
func FuzzQuotas(f *testing.F) {
	f.Add("producer_byte_rate=1024", "request_percentage=12.5")
	f.Add("producer_byte_rate=NaN", "")
	f.Fuzz(func(t *testing.T, one, two string) {
		ops, err := parseQuotas([]string{one, two})
		if err != nil {
			return
		}
		if len(ops) != 2 || ops[0].Key == ops[1].Key {
			t.Errorf("%+v", ops)
		}
		for _, op := range ops {
			if op.Remove || !(op.Value >= 0) || math.IsInf(op.Value, 0) || !slices.Contains(quotaKeys(), op.Key) {
				t.Errorf("%+v", op)
			}
		}
	})
}

// FuzzConfigChange checks that every config is changed once, to the given value.
func FuzzConfigChange(f *testing.F) {
	f.Add("a=1", "b=x=y", "c")
	f.Add("a=", "a=1", "a")
	f.Fuzz(func(t *testing.T, one, two, unset string) {
		c, err := newConfigChange("--set", []string{one, two}, []string{unset})
		if err != nil {
			return
		}
		if len(c.set) != 2 || len(c.values) != 2 || c.empty() {
			t.Fatalf("%+v", c)
		}
		for i, text := range []string{one, two} {
			if key, value, _ := strings.Cut(text, "="); strings.TrimSpace(key) != c.set[i] || c.values[c.set[i]] != value || c.set[i] == unset {
				t.Errorf("%q became %+v", text, c)
			}
		}
	})
}
