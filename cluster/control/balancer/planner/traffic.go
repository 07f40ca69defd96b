package planner

import (
	"cmp"
	"slices"
)

// MinGainPercent is by how much moves must lower the traffic of the busiest broker. Less is within the noise of a measurement.
const MinGainPercent = 10

// Traffic is a measurement of the clients' bytes per second.
type Traffic struct {
	// Partitions is parallel to Cluster.Partitions.
	Partitions []Flow
	// Fixed holds the traffic of each broker that stays there whichever partitions it leads.
	Fixed map[int32]int64
}

// Flow is the traffic that goes to the leader of a partition.
type Flow struct {
	Leader int32 // the present one, which is one of the replicas
	Rate   int64
}

// TrafficResult is the output of EvenTraffic.
type TrafficResult struct {
	// Moves only reorder replicas. To equals From if the first replica is to lead again.
	Moves []Move
	// Before and After hold the traffic of each broker that is active or has any.
	Before, After map[int32]int64
	// Cause is the index of a partition that alone keeps the busiest broker well above the mean, or -1.
	Cause int
	// Unmovable counts the partitions that the busiest broker still leads, and that no other broker may lead.
	Unmovable int
}

// EvenTraffic returns few changes of leader that lower the traffic of the busiest broker. An optimum is out
// of reach, so it takes the best step as long as there is one. Then it gives up the last steps, which together
// gain less than MinGainPercent, and the moves that later ones have made needless.
func EvenTraffic(c Cluster, measured Traffic) TrafficResult {
	p := newPlanner(c, Options{})
	t := newTraffic(p, measured)
	result := TrafficResult{Before: t.byID(), Cause: -1}
	if len(p.brokers) == 0 {
		return result
	}
	var steps [][]handover
	peaks := []int64{t.peak()} // after each number of steps
	for step := t.bestStep(); step != nil; step = t.bestStep() {
		t.take(step)
		steps, peaks = append(steps, step), append(peaks, t.peak())
	}
	gains := func(before, after int64) bool { return after*100 <= before*(100-MinGainPercent) }
	enough := slices.IndexFunc(peaks, func(peak int64) bool { return gains(peaks[0], peak) && !gains(peak, peaks[len(steps)]) })
	enough = max(enough, 0)
	for _, h := range slices.Concat(steps[enough:]...) {
		t.shift(h, -1)
	}
	for _, h := range slices.Backward(slices.Concat(steps[:enough]...)) {
		if t.rates[h.from.index]+h.rate <= peaks[enough] {
			t.shift(h, -1)
			continue
		}
		p.promote(h.part, h.to, EvenLeaders)
		t.leaders[h.part.index] = h.to
	}
	slices.Reverse(p.moves)
	result.Moves, result.After = p.moves, t.byID()
	var mean int64
	for _, rate := range result.After {
		mean += rate / int64(len(result.After))
	}
	for i, flow := range measured.Partitions {
		if t.rates[t.leaders[i].index] < t.peak() || flow.Rate == 0 {
			continue
		}
		if !gains(t.peak(), flow.Rate) && gains(flow.Rate, mean) {
			result.Cause = i
		}
		if len(p.partitions[i].successors(t.leaders[i])) == 0 {
			result.Unmovable++
		}
	}
	return result
}

// handover is a change of a partition's leader.
type handover struct {
	part     *partition
	from, to *broker
	rate     int64
}

// traffic is the state of EvenTraffic. Its slices are parallel to planner.brokers, unless they say otherwise.
type traffic struct {
	brokers []*broker
	rates   []int64
	// options holds the handovers that each broker can make, the busiest first. A partition moves at most once.
	options [][]handover
	leaders []*broker // by partition
}

func newTraffic(p *planner, measured Traffic) *traffic {
	t := &traffic{brokers: p.brokers, rates: make([]int64, len(p.brokers)), options: make([][]handover, len(p.brokers))}
	for _, b := range p.brokers {
		t.rates[b.index] = measured.Fixed[b.ID]
	}
	for i, flow := range measured.Partitions {
		part := &p.partitions[i]
		leader := part.on[slices.Index(part.Replicas, flow.Leader)]
		t.leaders = append(t.leaders, leader)
		t.rates[leader.index] += flow.Rate
		for _, b := range part.successors(leader) {
			t.options[leader.index] = append(t.options[leader.index], handover{part, leader, b, flow.Rate})
		}
	}
	for _, options := range t.options {
		slices.SortStableFunc(options, func(a, b handover) int { return cmp.Compare(b.rate, a.rate) })
	}
	return t
}

// successors returns the brokers that may take a partition over from its leader.
func (part *partition) successors(leader *broker) []*broker {
	return slices.DeleteFunc(slices.Clone(part.on), func(b *broker) bool { return b == leader || !part.settled() || !part.mayLead(b) })
}

func (t *traffic) peak() int64 { return slices.Max(t.rates) }

func (t *traffic) byID() map[int32]int64 {
	rates := map[int32]int64{}
	for _, b := range t.brokers {
		if b.State == Active || t.rates[b.index] > 0 {
			rates[b.ID] = t.rates[b.index]
		}
	}
	return rates
}

// shift counts a handover, or with -1 takes it back.
func (t *traffic) shift(h handover, sign int64) {
	t.rates[h.from.index] -= sign * h.rate
	t.rates[h.to.index] += sign * h.rate
}

func (t *traffic) take(step []handover) {
	for _, h := range step {
		t.shift(h, 1)
		t.options[h.from.index] = slices.DeleteFunc(t.options[h.from.index], func(other handover) bool { return other.part == h.part })
	}
}

// bestStep returns the step that relieves the busiest broker most for each handover, or nil if none does. A step is one
// handover, or two if the first overloads its target, which then passes another partition on or back.
func (t *traffic) bestStep() (best []handover) {
	peak := t.peak()
	hot := slices.Index(t.rates, peak)
	var highest figure
	consider := func(step ...handover) {
		var worst int64
		for _, h := range step {
			worst = max(worst, t.rates[h.from.index], t.rates[h.to.index])
		}
		score := figure{(peak - worst) / int64(len(step)), -t.rates[step[0].to.index]}
		if score[0] > 0 && (best == nil || score.exceeds(highest, figure{})) {
			best, highest = slices.Clone(step), score
		}
	}
	for i, first := range t.options[hot] {
		t.shift(first, 1)
		consider(first)
		if onward := t.options[first.to.index]; i < sample && t.rates[first.to.index] > t.rates[hot] {
			for _, second := range onward[:min(len(onward), sample)] {
				t.shift(second, 1)
				consider(first, second)
				t.shift(second, -1)
			}
		}
		t.shift(first, -1)
	}
	return best
}
