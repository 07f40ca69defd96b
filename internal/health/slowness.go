package health

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/dustin/go-humanize/english"

	"kserver/protocol/operations"
)

const (
	// A disk or follower is slower than its peers if its mean of at least minSamples times is slowFactor times
	// theirs, and slowMarginMs more. The controller acts only on far larger differences.
	minSamples, slowFactor, slowMarginMs = 10, 2, 10
	// The load is skewed if one broker has skewedShare of at least minSkewedBytes per second.
	skewedShare, minSkewedBytes = 0.9, 100 << 10
	// A client waits long from longThrottle ms per second, summed over its connections. At most maxThrottled are named.
	longThrottle, maxThrottled = 500, 3
	// A broker is short of CPU from shortSeconds in an operations.LoadWindow. Less is a burst, which hardly moves its means.
	shortSeconds = 5
)

// Cause is a kind of Slowness.
type Cause int

// The causes.
const (
	Throttled Cause = iota
	SlowBroker
	Skewed
	ShortOfCPU
)

// Slowness is a reason why clients may find the cluster slow. It never makes the cluster unhealthy.
type Slowness struct {
	Cause Cause
	Text  string
}

// FindSlowness judges the load of a cluster. clients has the most throttled first, and complete says that no broker is missing.
func FindSlowness(clients []operations.UsageRow, brokers []operations.BrokerLoad, complete bool) (found []Slowness) {
	add := func(cause Cause, text string) {
		if text != "" {
			found = append(found, Slowness{cause, text})
		}
	}
	clients = slices.DeleteFunc(slices.Clone(clients), func(c operations.UsageRow) bool { return c.Throttled < longThrottle })
	for _, c := range clients[:min(len(clients), maxThrottled)] {
		add(Throttled, fmt.Sprintf("client %q of user %q is throttled: it waits long for its quota", c.Client, c.User))
	}
	if more := len(clients) - maxThrottled; more > 0 {
		add(Throttled, english.Plural(more, "more client is", "more clients are")+" throttled")
	}
	syncs := make(map[int32]operations.Mean)
	cpus := make(map[int32]*operations.CPUShortage)
	var ids []int32 // a follower may not have reported its own load
	for _, b := range brokers {
		syncs[b.Broker], cpus[b.Broker], ids = b.Sync, b.CPU, append(ids, b.Broker)
		for id := range b.Followers {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		if text := judgeCPU(id, cpus[id]); text != "" { // its syncs and its replication then look slow too
			add(ShortOfCPU, text)
			continue
		}
		add(SlowBroker, cmp.Or(judgeSpeed(id, compare(syncs, id), asFollower(brokers, id)), judgeLink(brokers, id)))
	}
	if complete {
		add(Skewed, judgeSkew(brokers))
	}
	return found
}

// judgeCPU says why a broker is short of CPU, or returns "".
func judgeCPU(id int32, cpu *operations.CPUShortage) string {
	if cpu == nil || cpu.Seconds < shortSeconds {
		return ""
	}
	return fmt.Sprintf("broker %d was short of CPU for %.0f of the last %.0f seconds: %s",
		id, cpu.Seconds, operations.LoadWindow.Seconds(), cpu.Evidence)
}

// comparison has the time of a broker and the lower median of its peers, in ms.
type comparison struct {
	known      bool
	own, peers float64
}

func (c comparison) excess() float64 { return c.own - c.peers }
func (c comparison) slower() bool    { return c.own >= slowFactor*c.peers && c.excess() >= slowMarginMs }
func (c comparison) String() string {
	return fmt.Sprintf("%.1f ms, against %.1f ms on other brokers", c.own, c.peers)
}

func compare(times map[int32]operations.Mean, id int32) comparison {
	var peers []float64
	for peer, m := range times {
		if peer != id && m.Count >= minSamples {
			peers = append(peers, m.Ms)
		}
	}
	if len(peers) == 0 || times[id].Count < minSamples {
		return comparison{}
	}
	slices.Sort(peers)
	return comparison{true, times[id].Ms, peers[(len(peers)-1)/2]}
}

// asFollower compares a broker with the other followers of the same leader, so that a leader's slow link puts no blame
// on them. The result is unknown unless most leaders find the broker slower.
func asFollower(leaders []operations.BrokerLoad, id int32) (found comparison) {
	votes := 0
	for _, l := range leaders {
		if c := compare(l.Followers, id); c.slower() {
			found, votes = c, votes+1
		} else if c.known {
			votes--
		}
	}
	if votes <= 0 {
		return comparison{}
	}
	return found
}

// judgeSpeed says why a broker is slower than the others, or returns "".
func judgeSpeed(id int32, disk, follower comparison) string {
	// Records may wait for two syncs. The disk is the cause if those explain half of a follower's delay.
	if disk.slower() || follower.slower() && 2*disk.excess() >= follower.excess()/2 {
		return fmt.Sprintf("a disk of broker %d is slow or overloaded: a sync takes %v", id, disk)
	}
	if !follower.slower() {
		return ""
	}
	advice := "check its disks and its network link"
	if disk.known {
		advice = "its disks do not explain that, so check its network link, then its CPU"
	}
	return fmt.Sprintf("broker %d is a slow follower: it confirms records after %v; %s", id, follower, advice)
}

// judgeLink blames a broker if all replication to and from it is slower than all between the others. That also works with two
// replicas, where a leader may have no second follower to compare.
func judgeLink(leaders []operations.BrokerLoad, id int32) string {
	var own, others []float64
	for _, l := range leaders {
		for follower, m := range l.Followers {
			if m.Count >= minSamples && (l.Broker == id || follower == id) {
				own = append(own, m.Ms)
			} else if m.Count >= minSamples {
				others = append(others, m.Ms)
			}
		}
	}
	if len(own) < 2 || len(others) == 0 {
		return ""
	}
	if c := (comparison{true, slices.Min(own), slices.Max(others)}); c.slower() {
		return fmt.Sprintf("replication with broker %d takes %v; check its network link, then its CPU", id, c)
	}
	return ""
}

// judgeSkew names a broker that has nearly all traffic, or returns "".
func judgeSkew(brokers []operations.BrokerLoad) string {
	total := 0.0
	for _, b := range brokers {
		if b.Traffic == nil {
			return ""
		}
		total += b.Traffic.Bytes()
	}
	if len(brokers) < 2 || total < minSkewedBytes {
		return ""
	}
	for _, b := range brokers {
		if share := b.Traffic.Bytes() / total; share >= skewedShare {
			return fmt.Sprintf("the load is uneven: broker %d takes %.0f %% of the clients' bytes; "+
				"kserver cluster balance --traffic can move leaders away from it", b.Broker, 100*share)
		}
	}
	return ""
}
