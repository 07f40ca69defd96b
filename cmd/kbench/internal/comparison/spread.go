package comparison

import (
	"maps"
	"math"
	"slices"
)

// Spread summarizes a figure over all rounds. Rounds is 0 if nothing was measured.
type Spread struct {
	Rounds int     `json:"rounds"`
	Min    float64 `json:"min"`
	Mean   float64 `json:"mean"`
	Max    float64 `json:"max"`
}

// spreadOf returns the spread of values, or zero if there are none. The mean is geometric, so that
// the ratio of two means is the mean of the ratios. If a value is 0, the mean is arithmetic.
func spreadOf(values []float64) Spread {
	if len(values) == 0 {
		return Spread{}
	}
	s := slices.Sorted(slices.Values(values))
	n := len(s)
	var sum, logs float64
	for _, v := range s {
		sum, logs = sum+v, logs+math.Log(v/s[0]) // relative, so that equal values have an exact mean
	}
	mean := sum / float64(n)
	if s[0] > 0 {
		mean = s[0] * math.Exp(logs/float64(n))
	}
	return Spread{Rounds: n, Min: s[0], Mean: mean, Max: s[n-1]}
}

// byRound is a figure of one system: its value in each round that has one.
type byRound map[int]float64

func (b byRound) spread() Spread { return spreadOf(slices.Collect(maps.Values(b))) }

// ratios divides round by round, over the rounds that both have. A figure that is 0 has no ratio.
func ratios(of, by byRound) byRound {
	out := make(byRound)
	for round, x := range of {
		if y := by[round]; x > 0 && y > 0 {
			out[round] = x / y
		}
	}
	return out
}
