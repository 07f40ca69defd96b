package elect

import "kserver/cluster/metadata"

// Wait says why a partition has no leader, and for which brokers it waits. The zero value means that it does not wait.
type Wait struct {
	Reason  string
	Brokers []int32
}

// The reasons, as operators read them.
const (
	noCandidate   = "the running replicas were out of sync, or have lost their records"
	notProven     = "the running replicas cannot prove that they have all records of those that are down"
	stillStarting = "a replica that may have more records may be starting"
	noAnswer      = "a replica has not reported where its log ends"
	unreadable    = "a log that may have more records cannot be opened, or its disk hangs"
	notComparable = "a broker of Kafka cannot report where its log ends"
)

// InheritWaits lets a new controller continue the waits of its predecessor as soon as a replica's broker reaches it.
func (pl *Plan) InheritWaits() {
	for t := range pl.Image.Topics() {
		for i, p := range t.Partitions {
			if p.Leader == metadata.NoLeader || len(p.ELR) > 0 && len(p.ISR) >= pl.change(t, int32(i)).minISR() {
				for _, id := range p.Replicas {
					pl.Heartbeats[id] = true
				}
			}
		}
	}
}

// Why returns the reason why a partition without a leader gets none now.
func (pl *Plan) Why(t *metadata.Topic, index int32) Wait {
	pc := pl.change(t, index)
	pc.elect()
	return pc.wait
}
