package lag

import "slices"

// Pair names a group and a topic. An empty topic means the remaining topics of the group, and the zero value all remaining groups.
type Pair struct{ Group, Topic string }

// Overview sums up the lag of any number of groups in a limited number of sums. The groups that come first get their own.
type Overview struct {
	// Limit is the number of pairs with their own sum. As many further groups with members get one sum each, or a fifth as many
	// without members.
	Limit int
	// PartitionLimit is the number of partitions that Partitions keeps.
	PartitionLimit int

	Sums       map[Pair]*Summary
	Partitions map[string][]Lag // by group
	// Folded counts the pairs that share a sum, and MissingTimes is the sum of GroupLag.MissingTimes.
	Folded, MissingTimes int
	kept                 int
}

// Add adds a group.
func (o *Overview) Add(g *GroupLag) {
	if o.Sums == nil {
		o.Sums, o.Partitions = map[Pair]*Summary{}, map[string][]Lag{}
	}
	o.MissingTimes += g.MissingTimes
	if n := min(len(g.Lags), o.PartitionLimit-o.kept); n > 0 {
		o.Partitions[g.Name], o.kept = slices.Clone(g.Lags[:n]), o.kept+n
	}
	for lags := range g.Topics {
		sum := o.sumOf(g, lags[0].Topic)
		for i := range lags {
			sum.Add(&lags[i])
		}
	}
}

func (o *Overview) sumOf(g *GroupLag, topic string) *Summary {
	pair, limit := Pair{g.Name, topic}, 2*o.Limit
	if g.empty() {
		limit = o.Limit + o.Limit/5
	}
	if len(o.Sums) >= o.Limit {
		o.Folded++
		if pair.Topic = ""; o.Sums[pair] == nil && len(o.Sums) >= limit {
			pair.Group = ""
		}
	}
	if o.Sums[pair] == nil {
		o.Sums[pair] = &Summary{Behind: Unknown}
	}
	return o.Sums[pair]
}
