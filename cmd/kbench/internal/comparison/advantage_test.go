package comparison

import (
	"math"
	"math/rand/v2"
	"testing"
)

func TestAdvantageInWords(t *testing.T) {
	for want, ratios := range map[string][]float64{
		"-":                         nil,
		"no verdict from one round": {9},
		"a 2x better (2-2)":         {2, 2},
		"b 4x better (2.18-7.35)":   {0.125, 0.25, 0.25, 0.25, 0.5},
		"equal within 5 %":          {1.01, 1.02, 1.01},
		"undecided, from a 1.84x to b 1.84x better": {0.5, 1, 1, 1, 2},
		"undecided, the rounds vary too much":       {1, 9},
	} {
		a, rounds := Advantage{Of: "a", Over: "b"}, make(byRound)
		for i, r := range ratios {
			rounds[i] = r
		}
		if a.estimate(rounds); a.String() != want {
			t.Errorf("%v: %v, want %s", ratios, a, want)
		}
	}
}

// The interval holds the true factor in 95 % of all comparisons, for any number of rounds.
func TestIntervalCovers(t *testing.T) {
	const trials, factor = 4000, 1.5
	rng := rand.New(rand.NewPCG(1, 2))
	for n := 2; n <= len(studentT)+3; n++ {
		covered := 0
		for range trials {
			a, rounds := new(Advantage), make(byRound)
			for i := range n {
				rounds[i] = factor * math.Exp(0.3*rng.NormFloat64())
			}
			if a.estimate(rounds); a.Low <= factor && factor <= a.High {
				covered++
			}
		}
		if share := float64(covered) / trials; share < 0.938 || share > 0.962 {
			t.Errorf("%d rounds: %.3f", n, share)
		}
	}
}
