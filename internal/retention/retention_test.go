package retention

import (
	"maps"
	"math/rand/v2"
	"testing"
)

func TestUnionKeepsWhatEitherKeeps(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	settings := func() map[string]string {
		values := map[string]string{Policy: []string{"", "delete", "compact", "delete,compact"}[random.IntN(4)]}
		for _, key := range []string{Ms, Bytes, CompactionLagMs, TombstoneMs} {
			values[key] = []string{"-1", "0", "7", "10"}[random.IntN(4)]
		}
		return values
	}
	for range 1000 {
		a, b := settings(), settings()
		union := maps.Clone(a)
		maps.Copy(union, Union(a, b))
		if Min(Lowered(Of(a), Of(union)), Lowered(Of(b), Of(union))) != All {
			t.Fatalf("%v and %v give %v", a, b, union)
		}
	}
}

func TestEndOfTieringRemovesRecords(t *testing.T) {
	tiered, local := Of(map[string]string{Tiered: " True"}), Of(nil)
	if got := Lowered(tiered, local).Removes(); got != "records that only the object store has" || Lowered(local, tiered) != All {
		t.Error(got, Lowered(local, tiered))
	}
}
