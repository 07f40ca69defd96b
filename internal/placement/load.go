package placement

// Load counts the partitions of a cluster by broker. The zero value is an empty cluster.
type Load struct {
	leaders, replicas map[int32]int
	successors        map[succession]int
}

// succession is the first and the second replica of a partition: the second leads when the first fails.
type succession struct{ first, second int32 }

// Add counts a partition with these replicas.
func (l *Load) Add(replicas []int32) { l.count(replicas, 1) }

// Move updates the counts for a partition whose replica list changes from before to after.
func (l *Load) Move(before, after []int32) {
	l.count(before, -1)
	l.count(after, 1)
}

func (l *Load) count(replicas []int32, n int) {
	if l.replicas == nil {
		l.leaders, l.replicas, l.successors = map[int32]int{}, map[int32]int{}, map[succession]int{}
	}
	for slot, id := range replicas {
		l.replicas[id] += n
		switch slot {
		case 0:
			l.leaders[id] += n
		case 1:
			l.successors[succession{replicas[0], id}] += n
		}
	}
}
