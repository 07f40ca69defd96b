package metadata

import (
	"encoding/binary"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// Lease is the controller's promise not to replace a broker as the leader of its partitions for a time. It is part of a
// heartbeat response, not a metadata record. cluster/LEADERSHIP.md has the protocol.
type Lease struct {
	// Duration counts from when the broker sent the heartbeat. It is 0 if the controller promises nothing new.
	Duration time.Duration
	// Handovers lists the partitions that the promise does not cover.
	Handovers []Handover
	// AcksOne lists the brokers that have recently taken writes with acks=0 or acks=1 to replicated partitions. Brokers send it
	// back, corrected for themselves, so that it outlives the controller.
	AcksOne []int32
}

// KafkaSession is Kafka's default of broker.session.timeout.ms.
const KafkaSession = 9 * time.Second

// LongestLease returns the longest lease of a broker with a heartbeat interval. It ends before the session, so that the
// followers get the last records before one of them is elected. It also ends before a session of the default length,
// which the next controller may use.
func LongestLease(session, heartbeat time.Duration) time.Duration {
	const defaultSession = 1200 * time.Millisecond
	if heartbeat <= defaultSession/2 {
		return min(session, defaultSession) / 6 * 5
	}
	return min(session, 3*heartbeat) / 6 * 5
}

// Handover asks the leader of a partition to drain it, because another replica is to lead.
type Handover struct {
	// ID is unique among all handovers of a cluster. The leader lists it in BrokerReport.Drained.
	ID int64
	PartitionID
	LeaderEpoch int32
	// Optional means that the handover is not worth making producers wait for a follower that lags.
	Optional bool
}

// Encode adds the lease to the tags of a heartbeat response.
func (l Lease) Encode(tags *kmsg.Tags) {
	encodeList(tags, protocol.TagLease, []time.Duration{l.Duration})
	encodeList(tags, protocol.TagHandovers, l.Handovers)
	encodeList(tags, protocol.TagAcksOne, l.AcksOne)
}

// DecodeLease is the reverse of Lease.Encode. ok is false if the controller does not know leases.
func DecodeLease(tags *kmsg.Tags) (l Lease, ok bool) {
	durations := decodeList[time.Duration](tags, protocol.TagLease)
	if len(durations) == 0 {
		return l, false
	}
	return Lease{durations[0], decodeList[Handover](tags, protocol.TagHandovers), decodeList[int32](tags, protocol.TagAcksOne)}, true
}

// Contact is what a broker knows about another broker from replication. It is part of a heartbeat.
type Contact struct {
	Broker int32
	// Silence is the time since the last request or response from the other broker.
	Silence time.Duration
	// Unreachable means that the other broker has answered neither fetches nor pings for several seconds.
	Unreachable bool
	// Refuses means that it has refused the last connection.
	Refuses bool
}

// encodeList adds values of a fixed size to tags, unless there are none.
func encodeList[T any](tags *kmsg.Tags, key uint32, list []T) {
	if len(list) > 0 {
		tags.Set(key, appendFixed(nil, list))
	}
}

// decodeList is the reverse of encodeList. It returns nil for a field of an invalid size.
func decodeList[T any](tags *kmsg.Tags, key uint32) (list []T) {
	b, _ := protocol.Tag(tags, key)
	if size := binary.Size(new(T)); len(b)%size == 0 {
		decodeFixed(b, len(b)/size, &list)
	}
	return list
}
