package metadata

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// SoleLeader is the note on a broker's disk that it has led a partition as the only member of the ISR. It is not a
// metadata record: it is sent to the controller in the next registration.
type SoleLeader struct {
	PartitionID
	LeaderEpoch, PartitionEpoch int32
}

// IsLast reports whether nothing has happened to the partition since the note, except that it has lost that leader.
// No other replica has then been in sync since the note was written.
func (s SoleLeader) IsLast(p *Partition) bool {
	return p.Leader == NoLeader && p.LeaderEpoch == s.LeaderEpoch+1 && p.PartitionEpoch == s.PartitionEpoch+1
}

// TrustsNote reports whether the controller has accepted the note of a broker that is starting: the broker has
// crashed, and yet its replica is a leader candidate that is not in doubt.
func (m *MetadataImage) TrustsNote(p *Partition, broker int32) bool {
	b, registered := m.Broker(broker)
	return registered && b.InDoubt() && !b.RunsKafka() && p.MayBeComplete(broker) && !slices.Contains(p.LastKnownELR, broker)
}

// EncodeSoleLeaders adds notes to the tags of a registration.
func EncodeSoleLeaders(tags *kmsg.Tags, notes []SoleLeader) {
	encodeList(tags, protocol.TagSoleLeaders, notes)
}

// DecodeSoleLeaders is the reverse of EncodeSoleLeaders. It returns nil for a field of an invalid size.
func DecodeSoleLeaders(tags *kmsg.Tags) []SoleLeader {
	return decodeList[SoleLeader](tags, protocol.TagSoleLeaders)
}
