package client

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

type replicaState = kmsg.DescribeQuorumResponseTopicPartitionReplicaState

// CurrentObservers returns the observers without the entries that repeat a node. A leader remembers an observer for
// minutes after it has become a voter or changed its directory, and a standby fetches under a second id. A voter
// is also an observer only if it has come back with another directory.
func CurrentObservers(p *kmsg.DescribeQuorumResponseTopicPartition) (out []replicaState) {
	observers := slices.Clone(p.Observers)
	slices.SortStableFunc(observers, func(a, b replicaState) int { return cmp.Compare(b.LastFetchTimestamp, a.LastFetchTimestamp) })
	for _, o := range observers {
		if slices.ContainsFunc(p.CurrentVoters, func(v replicaState) bool { return protocol.StandbyID(v.ReplicaID) == o.ReplicaID }) {
			continue
		}
		isVoter := func(v replicaState) bool {
			known := v.ReplicaDirectoryID != [16]byte{} && o.ReplicaDirectoryID != [16]byte{}
			replaced := known && v.ReplicaDirectoryID != o.ReplicaDirectoryID && o.LastFetchTimestamp > v.LastFetchTimestamp
			return v.ReplicaID == o.ReplicaID && !replaced
		}
		listed := func(newer replicaState) bool { return newer.ReplicaID == o.ReplicaID }
		if !slices.ContainsFunc(p.CurrentVoters, isVoter) && !slices.ContainsFunc(out, listed) {
			out = append(out, o)
		}
	}
	slices.SortFunc(out, func(a, b replicaState) int { return cmp.Compare(a.ReplicaID, b.ReplicaID) })
	return out
}
