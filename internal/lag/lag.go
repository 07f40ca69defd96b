package lag

import (
	"cmp"
	"slices"
	"sort"
	"strings"
	"time"
)

// Lag is a group's lag in one partition.
type Lag struct {
	TopicPartition
	// Committed is the offset of the first record that the group has not consumed, or Unknown before the
	// first commit.
	Committed int64
	// Start and End are the partition's offset range, or Unknown.
	Start, End int64
	// Records is how many offsets lie between Committed and End, or Unknown. Without a commit it is Waiting, or 0 if
	// the group commits other partitions of the topic: the member has then probably started at the end.
	Records int64
	// Waiting counts all records of a partition without a commit.
	Waiting int64
	// Expired counts the records that were deleted before the group consumed them. A single offset does
	// not count: it is usually a transaction marker, which many consumers never commit.
	Expired int64
	// Behind is the age of the first record that the group has not consumed, 0 if it has consumed all, or Unknown.
	Behind time.Duration
	// Stalled is how long this Tracker has seen that record wait.
	Stalled time.Duration
	// Idle is 0 while members subscribe to the topic, and otherwise the time since the commit. Only a coordinator knows it.
	Idle time.Duration

	log *partition
}

// PastEnd reports whether the group has committed an offset that the partition does not have yet. Its lag is then 0.
func (l Lag) PastEnd() bool { return l.End != Unknown && l.Committed > l.End }

// GroupLag is the lag of one group.
type GroupLag struct {
	Group
	Found bool
	// UnknownAssignment is set if the group could not be described. Lags then covers only committed partitions.
	UnknownAssignment bool
	// Lags is sorted by topic and partition.
	Lags []Lag
	// MissingTimes counts the partitions with a waiting record whose timestamp has not been looked up.
	MissingTimes int
	// partial is set if a search for a timestamp has advanced, but not ended.
	partial bool
}

// Add adds a partition with its committed offset, which is Unknown if a member only holds the partition. The result is valid until
// the next call. A source sets its Records for a share group, whose coordinator counts them.
func (g *GroupLag) Add(topic string, partition int32, committed int64) *Lag {
	g.Lags = append(g.Lags, Lag{TopicPartition: TopicPartition{topic, partition}, Committed: committed, Records: Unknown, Behind: Unknown})
	return &g.Lags[len(g.Lags)-1]
}

// sort orders the partitions, and keeps one entry of each.
func (g *GroupLag) sort() {
	for i := 1; i < len(g.Lags); i++ {
		if g.Lags[i-1].compare(g.Lags[i].TopicPartition) >= 0 {
			slices.SortFunc(g.Lags, func(a, b Lag) int { return a.compare(b.TopicPartition) })
			g.Lags = slices.CompactFunc(g.Lags, func(a, b Lag) bool { return a.TopicPartition == b.TopicPartition })
			return
		}
	}
}

func (p TopicPartition) compare(other TopicPartition) int {
	if p.Topic == other.Topic {
		return cmp.Compare(p.Partition, other.Partition)
	}
	return strings.Compare(p.Topic, other.Topic)
}

// Covers reports whether a group's sorted lags include a partition. They do not if the group neither commits nor holds it.
func Covers(lags []Lag, p TopicPartition) bool {
	_, found := sort.Find(len(lags), func(i int) int { return p.compare(lags[i].TopicPartition) })
	return found
}

// Topics iterates over the Lags of each topic.
func (g *GroupLag) Topics(yield func([]Lag) bool) {
	for rest := g.Lags; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].Topic == rest[0].Topic {
			n++
		}
		if !yield(rest[:n]) {
			return
		}
		rest = rest[n:]
	}
}

// measure computes the lag in records. committing says whether the group has any commit in the topic.
func (l *Lag) measure(committing bool) {
	switch l.Start, l.End = l.log.Start, l.log.End; {
	case l.End == Unknown:
	case l.Committed == Unknown:
		if l.Waiting, l.Records = l.End-l.Start, 0; !committing {
			l.Records = l.Waiting
		}
	default:
		if l.Records < 0 {
			l.Records = max(l.End-l.Committed, 0)
		}
		if l.Start-l.Committed > 1 {
			l.Expired = l.Start - l.Committed
		}
	}
	if l.Records == 0 {
		l.Behind = 0
	}
}

// next returns the offset of the first record that the group has not consumed. ok is false if there
// is none, or if the partition's or the group's offsets are unknown.
func (l *Lag) next() (offset int64, ok bool) {
	offset = max(l.Committed, l.Start) // records before the start are deleted
	return offset, l.Committed != Unknown && l.Records > 0 && offset < l.End
}
