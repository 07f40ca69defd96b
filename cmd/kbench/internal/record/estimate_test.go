package record

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"kserver/protocol/recordbatch"
)

func TestEstimateKeys(t *testing.T) {
	for _, tt := range []struct {
		keys, records int
		exponent      float64
	}{{1, 100, 0}, {10, 1000, 0}, {5000, 5000, 0}, {100_000, 5000, 0}, {100, 5000, 1}, {10_000, 20_000, 0.8}, {1000, 50_000, 1.3}} {
		sums := make([]float64, tt.keys+1)
		for rank := 1; rank <= tt.keys; rank++ {
			sums[rank] = sums[rank-1] + math.Pow(float64(rank), -tt.exponent)
		}
		for seed := range uint64(5) {
			rng, sample := rand.New(rand.NewPCG(seed, 0)), map[uint64]int32{}
			for range tt.records {
				rank, _ := slices.BinarySearch(sums, rng.Float64()*sums[tt.keys])
				sample[uint64(rank)]++
			}
			keys, exponent := estimateKeys(sample)
			if !(math.Abs(keys/float64(tt.keys)-1) < 0.25 && math.Abs(exponent-tt.exponent) < 0.1) {
				t.Errorf("%+v with seed %d: %.0f keys, exponent %.2f", tt, seed, keys, exponent)
			}
		}
	}
	unique := map[uint64]int32{}
	for key := range uint64(10_000) {
		unique[key] = 1
	}
	if keys, exponent := estimateKeys(unique); keys < 1e7 || keys > maxDistinctKeys || exponent != 0 {
		t.Errorf("keys that never repeat: %.0f keys, exponent %.2f", keys, exponent)
	}
}

func TestCountTransactions(t *testing.T) {
	const cut = 3 // the partition whose sample ends early
	of := &topic{partitions: []partition{cut: {end: 1}}}
	cursors := []*cursor{{topic: of}, {topic: of, index: 1}, {topic: of, index: 2}, {topic: of, index: cut}}
	at := func(ms int64, partition int) moment { return moment{ms: ms, from: cursors[partition]} }
	ending := func(dataMs, ms int64, partition int) moment {
		return moment{ms: ms, dataMs: dataMs, from: cursors[partition]}
	}
	for name, tt := range map[string]struct {
		markers moments
		want    float64
	}{
		"one in three partitions":    {moments{1: {at(5, 0), at(0, 1), at(9, 2)}}, 1},
		"two, far apart":             {moments{1: {at(0, 0), at(500, 1)}}, 2},
		"two in quick succession":    {moments{1: {at(0, 0), at(4, 0), at(1, 1)}}, 2},
		"three fast ones":            {moments{1: {ending(100, 108, 0), ending(107, 116, 1), ending(117, 124, 2)}}, 3},
		"one with several batches":   {moments{1: {ending(100, 108, 0), ending(102, 109, 1), ending(104, 110, 2)}}, 1},
		"a client's clock is ahead":  {moments{1: {ending(200, 108, 0), ending(202, 109, 1)}}, 1},
		"two epochs":                 {moments{1: {at(0, 0), {ms: 1, from: cursors[1], epoch: 1}}}, 2},
		"two producers":              {moments{1: {at(0, 0)}, 2: {at(0, 1)}}, 2},
		"a sample that is cut short": {moments{1: {at(0, 0), at(1, cut), at(500, 0), at(900, 0)}}, 2},
	} {
		counted := newTally()
		for _, own := range tt.markers {
			for i := range own {
				own[i].of, counted.markers = counted, counted.markers+1
			}
		}
		tt.markers.count(20, 0, func(t *tally) *company { return &t.inTransaction })
		if got := counted.markers / counted.inTransaction.size(); got != tt.want {
			t.Errorf("%s: %v transactions, want %v", name, got, tt.want)
		}
	}
}

func TestJoinUncompressed(t *testing.T) {
	of := func(records float64, producers ...int64) *tally {
		counted := newTally()
		counted.records = records
		for _, id := range producers {
			counted.producers[id] = true
		}
		return counted
	}
	zstd, none := class{codec: recordbatch.CodecZstd, idempotent: true}, class{idempotent: true}
	for name, tt := range map[string]struct {
		class  class
		plain  *tally
		joined bool
	}{
		"the same producers":   {none, of(5, 1, 2), true},
		"most of them":         {none, of(5, 1, 2, 9), true},
		"only half of them":    {none, of(5, 1, 9), false},
		"producers without id": {class{}, of(5), false},
		"transactions":         {class{idempotent: true, transactional: true}, of(5, 1), false},
	} {
		topic := &topic{tallies: map[class]*tally{zstd: of(10, 1, 2, 3), tt.class: tt.plain}}
		topic.joinUncompressed()
		if records := topic.tallies[zstd].records; (topic.tallies[tt.class] == nil) != tt.joined || (records == 15) != tt.joined {
			t.Errorf("%s: %d classes, and %v records with zstd", name, len(topic.tallies), records)
		}
	}
}
