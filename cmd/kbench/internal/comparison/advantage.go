package comparison

import (
	"fmt"
	"maps"
	"math"
	"slices"
)

// Advantage says how many times better one system is than another: the geometric mean of their ratios
// in the same rounds, with its 95 % confidence interval. Values below 1 favour the other system.
type Advantage struct {
	Of, Over          string
	Rounds            int // 0 if there is nothing to compare
	Factor, Low, High float64
	Void              string // why there is no verdict, or ""
}

// equalWithin is the factor up to which a difference does not matter.
const equalWithin = 1.05

// studentT holds the 97.5 % quantile of Student's t distribution, for 1 degree of freedom and up. Its
// last value errs on the safe side for more.
var studentT = []float64{12.71, 4.303, 3.182, 2.776, 2.571, 2.447, 2.365, 2.306, 2.262, 2.228, 2.201, 2.179, 2.160, 2.145, 2.131}

// estimate sets the factor and its interval from the ratios of the rounds, by a paired t-test of their logarithms.
func (a *Advantage) estimate(ratios byRound) {
	if a.Rounds = len(ratios); a.Rounds == 0 {
		return
	}
	values, n := slices.Sorted(maps.Values(ratios)), float64(a.Rounds)
	var mean, squares float64
	for _, r := range values {
		mean += math.Log(r) / n
	}
	for _, r := range values {
		squares += math.Pow(math.Log(r)-mean, 2)
	}
	if a.Factor = math.Exp(mean); a.Rounds > 1 {
		margin := studentT[min(a.Rounds-1, len(studentT))-1] * math.Sqrt(squares/(n-1)/n)
		a.Low, a.High = math.Exp(mean-margin), math.Exp(mean+margin)
	}
}

// hasInterval reports whether Low and High are set.
func (a Advantage) hasInterval() bool { return a.Rounds > 1 && a.Void == "" }

// String names the better system only if the whole interval favours it.
func (a Advantage) String() string {
	switch {
	case a.Void != "":
		return "no verdict: " + a.Void
	case a.Rounds == 0:
		return noValue
	case a.Rounds == 1:
		return "no verdict from one round"
	case a.Low >= 1/equalWithin && a.High <= equalWithin:
		return "equal within 5 %"
	case a.Low > 1:
		return fmt.Sprintf("%s %sx better (%s-%s)", a.Of, number(a.Factor), number(a.Low), number(a.High))
	case a.High < 1:
		return fmt.Sprintf("%s %sx better (%s-%s)", a.Over, number(1/a.Factor), number(1/a.High), number(1/a.Low))
	case a.High > 100*a.Low:
		return "undecided, the rounds vary too much"
	}
	return fmt.Sprintf("undecided, from %s %sx to %s %sx better", a.Of, number(a.High), a.Over, number(1/a.Low))
}
