package handlers

import "sync/atomic"

// Distance says where the receiver of records is, seen from this broker's rack.
type Distance int

// The distances. It is unknown if the broker or the receiver has no rack.
const (
	UnknownRack Distance = iota
	SameRack
	OtherRack
	Distances // their number
)

// RackTraffic counts the record bytes that a broker has sent, by Distance.
type RackTraffic struct{ Followers, Consumers [Distances]atomic.Int64 }

// senderDistance returns the distance of the sender of a fetch. A consumer names its rack, and a follower has registered its own.
// It reads the request's buffer, which is reused once the fetch waits.
func (f *delayedFetch) senderDistance() Distance {
	own, same := f.b.Configs.Rack, string(f.req.Rack) == f.b.Configs.Rack
	known := len(f.req.Rack) > 0
	if f.req.ReplicaID >= 0 {
		b, registered := f.b.Image().Broker(f.req.ReplicaID)
		known = registered && b.Rack != nil && *b.Rack != ""
		same = known && *b.Rack == own
	}
	switch {
	case own == "" || !known:
		return UnknownRack
	case same:
		return SameRack
	}
	return OtherRack
}

// countSent counts the record bytes of a response to a fetch.
func (f *delayedFetch) countSent(bytes int) {
	counters := &f.b.Metrics.Racks.Consumers
	if f.req.ReplicaID >= 0 {
		counters = &f.b.Metrics.Racks.Followers
	}
	if bytes > 0 {
		counters[f.distance].Add(int64(bytes))
	}
}

// staysInRack reports whether the consumer would read from this rack whichever replica led.
func (f *delayedFetch) staysInRack() bool { return f.rack != "" && f.rack == f.b.Configs.Rack }

// lacksRack reports whether the consumer could save a crossing if it named its rack.
func (f *delayedFetch) lacksRack() bool { return len(f.req.Rack) == 0 && f.b.Configs.Rack != "" }

// countShared counts the record bytes of a partition in a response to a ShareFetch, which names no rack.
func (b *Broker) countShared(topic [16]byte, index int32, bytes int) {
	b.Metrics.Racks.Consumers[UnknownRack].Add(int64(bytes))
	if t, _ := b.Replicas.TopicByID(topic); t != nil {
		if p, _ := t.Partition(index); p != nil {
			p.Sent(bytes, false)
		}
	}
}
