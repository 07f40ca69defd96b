package planner

import (
	"math"
	"slices"
)

// figure is what level evens out. The second number decides between brokers whose first is the same.
type figure [2]int64

// exceeds reports whether f is more than gap above other.
func (f figure) exceeds(other, gap figure) bool {
	return slices.Compare([]int64{f[0] - other[0], f[1] - other[1]}, gap[:]) > 0
}

var (
	// firstByOne accepts a difference of one in the first number, whatever the second is.
	firstByOne = figure{1, math.MaxInt64}
	// bothByOne accepts it unless the second number is then two or more higher as well.
	bothByOne = figure{1, 1}
)

// level evens out a figure of some brokers. It calls shift for the broker with the highest figure and
// each broker that is more than gap below it, lowest first, until shift reports that it has planned a
// move. Then it starts again. It tries no pair again that has failed, and no broker that could give nothing:
// with racks of unequal size, each move would otherwise repeat the same long searches.
func level(brokers []*broker, figureOf func(*broker) figure, gap figure, shift func(from, to *broker) bool) {
	type rung struct {
		*broker
		figure    figure
		refused   map[*broker]bool
		exhausted bool
	}
	order := make([]rung, len(brokers))
	for i, b := range brokers {
		order[i].broker = b
	}
	gives := func(from *rung) bool {
		for low := 0; !from.exhausted && from.figure.exceeds(order[low].figure, gap); low++ {
			to := order[low].broker
			if !from.refused[to] && shift(from.broker, to) {
				return true
			}
			if from.refused == nil {
				from.refused = map[*broker]bool{}
			}
			from.refused[to] = true
		}
		from.exhausted = true
		return false
	}
	for shifted := true; shifted; {
		for i := range order {
			order[i].figure = figureOf(order[i].broker)
		}
		slices.SortStableFunc(order, func(a, b rung) int { return slices.Compare(a.figure[:], b.figure[:]) })
		shifted = false
		for high := len(order) - 1; high > 0 && !shifted; high-- {
			shifted = gives(&order[high])
		}
	}
}
