package evidence

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"kserver/internal/clock"
	"kserver/protocol/operations"
)

const (
	// readingLifetime is how long the clock of a silent node counts, and how long a controller that starts waits for a second clock.
	readingLifetime = 5 * time.Minute
	// seriousSkew is the skew from which a cluster is unhealthy. Timestamps from the future are refused at that age by default.
	seriousSkew = time.Hour
)

// Clocks holds the times that other nodes have sent in heartbeats and Raft responses. Unlike a Tracker, it outlasts
// a term, and is safe for concurrent use.
type Clocks struct {
	self    int32
	clock   clock.Clock
	started time.Time

	mu       sync.Mutex
	readings map[int32]clock.Reading
	agreed   clock.Reading // the last time on which the middle clocks have agreed
}

// NewClocks returns the Clocks of the node self.
func NewClocks(self int32, own clock.Clock) *Clocks {
	return &Clocks{self: self, clock: own, started: own.Now(), readings: map[int32]clock.Reading{}}
}

// Record takes a node's time in Unix milliseconds. That is 0 from Kafka.
func (c *Clocks) Record(node int32, ms int64) {
	if ms != 0 && node != c.self {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.readings[node] = clock.Reading{Time: time.UnixMilli(ms), Received: c.clock.Now()}
	}
}

type nodeTime struct {
	node int32
	time time.Time
}

// read returns the current times of all nodes, and the latest one that more than half of them have reached. If exactly half
// of them have fallen behind the time on which they agreed, as when one of two nodes restarts, the others are right.
func (c *Clocks) read() (all []nodeTime, majority nodeTime) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.clock.Now()
	all = append(make([]nodeTime, 0, len(c.readings)+1), nodeTime{c.self, now.Round(0)})
	for node, r := range c.readings {
		if now.Sub(r.Received) < readingLifetime {
			all = append(all, nodeTime{node, r.At(now)})
		} else {
			delete(c.readings, node)
		}
	}
	slices.SortFunc(all, func(a, b nodeTime) int { return cmp.Or(a.time.Compare(b.time), cmp.Compare(a.node, b.node)) })
	earlier, later := all[(len(all)-1)/2], all[len(all)/2]
	switch {
	case len(all) == 1:
	case later.time.Sub(earlier.time) <= clock.MaxSkew:
		c.agreed = clock.Reading{Time: earlier.time, Received: now}
	case later.time.Sub(c.agreed.At(now)).Abs() <= clock.MaxSkew:
		return all, later
	}
	return all, earlier
}

// MajorityMs returns the time that most clocks have reached, in Unix milliseconds, or 0 if it is too early to say.
// expected means that the cluster has another node that sends its time.
func (c *Clocks) MajorityMs(expected bool) int64 {
	all, majority := c.read()
	if len(all) == 1 && expected && c.clock.Now().Sub(c.started) < readingLifetime {
		return 0
	}
	return majority.time.UnixMilli()
}

// Differences lists the clocks that disagree with that time.
func (c *Clocks) Differences() (found []operations.Difference) {
	all, majority := c.read()
	for _, n := range all {
		if skew := n.time.Sub(majority.time).Abs(); skew > clock.MaxSkew {
			found = append(found, operations.Difference{
				Node: n.node, Key: operations.ClockKey, Value: n.time.UTC().Format(time.RFC3339),
				OtherNode: majority.node, OtherValue: majority.time.UTC().Format(time.RFC3339), Serious: skew >= seriousSkew,
			})
		}
	}
	return found
}
