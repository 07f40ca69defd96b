package assign

// Range assigns each member a contiguous range of partitions of every topic it subscribes to. If
// the partitions do not divide evenly, the first members get one more. Members with equal
// subscriptions get the same partition numbers in all topics that have equal partition counts, as
// joins of co-partitioned topics require.
func Range(g *Group) []Partitions {
	type split struct {
		members int32 // subscribers of the topic
		served  int32 // subscribers that already have their range
	}
	splits := make(map[TopicID]*split)
	count := make(map[*Subscription]int32)
	for i := range g.Members {
		count[g.Members[i].Subscription]++
	}
	for s, n := range count {
		for _, t := range s.Topics {
			if splits[t.ID] == nil {
				splits[t.ID] = new(split)
			}
			splits[t.ID].members += n
		}
	}
	out := make([]Partitions, len(g.Members))
	for _, i := range g.byIdentity() {
		for _, t := range g.Members[i].Subscription.Topics {
			s := splits[t.ID]
			each, more := t.Partitions/s.members, t.Partitions%s.members
			first := s.served*each + min(s.served, more)
			if s.served < more {
				each++
			}
			s.served++
			for p := first; p < first+each; p++ {
				out[i] = append(out[i], Partition{t.ID, p})
			}
		}
	}
	return out
}
