package policy

import (
	"strconv"

	"kserver/cluster/metadata"
)

// An emergency is a partition with fewer intact replicas in sync than min.insync.replicas, and than any value that the policy allows.
// It rejects writes, or the repair of its damaged replica waits. The remedy is a lower value, for its topic or as the brokers' default,
// so the policy must allow that.

const minISRKey = "min.insync.replicas"

// inEmergency reports whether a partition of the topic is in an emergency, by the settings from before the request.
func (g *Guard) inEmergency(t *metadata.Topic) bool {
	minISR := 1
	for _, b := range g.original {
		n, _ := strconv.Atoi(values{b.after, t.Configs, t.Partitions[0].Settled()}.get(minISRKey)) // it has been validated
		minISR = max(minISR, n)
	}
	for i, p := range t.Partitions {
		intact := 0
		for _, id := range p.ISR {
			if !g.image.Damaged(t.ID, int32(i), id) {
				intact++
			}
		}
		lowerValueHelps := p.Leader != metadata.NoLeader && intact > 0 && intact < min(minISR, len(p.Target()))
		if lowerValueHelps && !g.allowsMinISRUpTo(intact) {
			return true
		}
	}
	return false
}

func (g *Guard) allowsMinISRUpTo(limit int) bool {
	for n := 1; n <= limit; n++ {
		if g.allowed.Has(minISRKey, strconv.Itoa(n)) {
			return true
		}
	}
	return false
}

// anyEmergency reports whether a topic that inherits min.insync.replicas is in an emergency.
func (g *Guard) anyEmergency() bool {
	for t := range g.image.Topics() {
		if _, own := t.Configs[minISRKey]; !own && g.inEmergency(t) {
			return true
		}
	}
	return false
}
