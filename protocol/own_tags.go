package protocol

import "github.com/twmb/franz-go/pkg/kmsg"

// Tagged fields that kserver nodes add to Kafka's messages (KIP-482). Their numbers are far above
// Kafka's. A node skips tags that it does not know, so it must be safe to ignore each of them.
const (
	// TagUnderReplicated is in a partition of a Fetch response: see FetchPartition.UnderReplicated.
	TagUnderReplicated = 10_000
	// TagAppended is there too: see FetchPartition.AppendedMs.
	TagAppended = 10_045
	// TagTrackedEpoch is in a BrokerRegistration request: the broker epoch (int64) for which the
	// broker has tracked its unflushed records.
	TagTrackedEpoch = 10_001
	// TagSoleLeaders is in a BrokerRegistration request: the notes on the broker's disks (metadata.SoleLeader).
	TagSoleLeaders = 10_041
	// TagLosses is in a BrokerHeartbeat request: the replicas that may have lost records (metadata.Loss).
	TagLosses = 10_002
	// TagStalled is in a BrokerHeartbeat request: the log directories whose disk hangs (metadata.DirSet).
	TagStalled = 10_003
	// TagDiskFull is in a BrokerHeartbeat request: the log directories that are full (metadata.DirSet).
	TagDiskFull = 10_004
	// TagDamage is in a BrokerHeartbeat request: the replicas that are damaged or being repaired (metadata.DamageReport).
	TagDamage = 10_005
	// TagOutOfSpace is in a BrokerHeartbeat request: the followers that cannot append to a full disk (metadata.LogEnd).
	TagOutOfSpace = 10_006
	// TagLogEnds is in a BrokerHeartbeat response, with the replicas whose log ends the controller needs for an
	// election, and in a later request, with the answers (metadata.LogEnd).
	TagLogEnds = 10_007
	// TagEpochLengths is in a BrokerHeartbeat request: an int64 for each answer in TagLogEnds (metadata.LogEnd.EpochLength).
	TagEpochLengths = 10_040
	// TagNotedAt is in a BrokerHeartbeat request: an int64 for each answer in TagLogEnds (metadata.LogEnd.NotedAt).
	TagNotedAt = 10_050
	// TagTimings is in a BrokerHeartbeat request: how long the broker waits for its disks and followers (metadata.Timings).
	TagTimings = 10_008
	// TagSlow is in a BrokerHeartbeat response, and in the next request: the slow disks and links (metadata.SlowSet).
	TagSlow = 10_009
	// TagUsage is in a BrokerHeartbeat request: the broker's disk use and replica sizes (metadata.Usage).
	TagUsage = 10_010
	// TagUnpinned is in an AlterPartitionReassignments request, and is empty: a program chose the brokers,
	// not the operator, so the balancer may move the partitions again.
	TagUnpinned = 10_011
	// TagRemoteSize is in a DescribeLogDirs request, and is empty. The leader of a tiered partition then adds it
	// to that partition in the response, with the size of the remote records as an int64.
	TagRemoteSize = 10_012
	// TagMoveRate is in an AlterPartitionReassignments request: the bytes per second (int64) at which each broker
	// copies these partitions. Clients send it only if operations.Status.MoveRates is true.
	TagMoveRate = 10_013
	// TagUnsynced is in a follower's Fetch request. It has an int64 for each listed partition: how many offsets past
	// the fetch offset the follower has received but not synced. The leader sends the records that follow them.
	TagUnsynced = 10_014
	// TagSyncReport is in a follower's Fetch request, and is empty: the follower only reports its offsets.
	TagSyncReport = 10_015
	// TagEveryBatch is in a consumer's Fetch request, and is empty: the broker must not skip leading transaction markers
	// and empty batches. Kafka never does.
	TagEveryBatch = 10_017
	// TagStore is in a BrokerHeartbeat request: the broker's use of the object store (metadata.StoreReport).
	TagStore = 10_016
	// TagGeneration is in a RaftMessages request, and in the response to a fetch of the metadata log: the
	// Generation of the sender's log.
	TagGeneration = 10_020
	// 10_021 is not free: 0.9.0 sends it in a DescribeLogs request.
	// TagRelease is in an ApiVersions response to kserver's own nodes and clients: the node's release, such as "0.10.0".
	TagRelease = 10_022
	// TagLease is in a BrokerHeartbeat response: the duration of the broker's lease (metadata.Lease).
	TagLease = 10_030
	// TagHandovers is in a BrokerHeartbeat response, with the partitions that the broker must drain (metadata.Handover),
	// and in later requests, with the ids of the handovers that it has drained.
	TagHandovers = 10_031
	// TagContacts is in a BrokerHeartbeat request: what the broker knows about the other brokers (metadata.Contact).
	TagContacts = 10_032
	// TagAcksOne is in a BrokerHeartbeat request and its response: the brokers that take writes with acks=1 (metadata.Lease.AcksOne).
	TagAcksOne = 10_033
	// TagUndrained is in a BrokerHeartbeat request: see metadata.BrokerReport.Undrained.
	TagUndrained = 10_034
	// TagLogins is in a BrokerHeartbeat request: an encoded operations.Logins.
	TagLogins = 10_035
	// TagLoginOutage is in an ApiVersions response to kserver's own clients, and is empty: see operations.Logins.Outages.
	TagLoginOutage = 10_036
	// TagTime is in a BrokerHeartbeat request: the broker's time in Unix milliseconds. In the response, it is the time that most
	// clocks of the cluster have reached, or 0 if that is not known yet.
	TagTime = 10_037
	// TagDirStalled is in a directory of a DescribeLogDirs response, and is empty: its disk hangs, or did so recently.
	TagDirStalled = 10_038
	// TagShortOfCPU is in a BrokerHeartbeat request, and is empty: see metadata.BrokerReport.ShortOfCPU.
	TagShortOfCPU = 10_039
	// TagUnavailable is in a BrokerHeartbeat request: see metadata.BrokerReport.Unavailable.
	TagUnavailable = 10_042
	// TagMembersWait is in a group of a DescribeGroups response, and is a sentence: why its members wait for a cluster link.
	TagMembersWait = 10_043
	// TagUnmoved, in a group of an OffsetFetch request, is empty, and asks for the same tag in each partition of the response. That is an
	// int64: for how many milliseconds, at least, the group has had the offset.
	TagUnmoved = 10_044
	// TagSalt, in a DescribeUserScramCredentials request, is empty, and asks for the same tag in each credential of the response. That is
	// the salt, which a SCRAM login reveals to everybody.
	TagSalt = 10_077
	// TagStoredKey, in a user of a DescribeUserScramCredentials request, is the StoredKey of a password (RFC 5802). If the client may set
	// passwords, each credential of that user in the response has the same tag, with a boolean: whether the credential has this key.
	TagStoredKey = 10_078
	// TagAbsence, in the stored value of a copied offset, is an int64: for how many milliseconds the link's source has lacked it.
	TagAbsence = 10_095
	// TagAccounted, in the stored value of an offset, is an int32: how many of the topic's partitions are not new to the group.
	TagAccounted = 10_096
	// TagSourceOffset, in the stored value of an offset in a mirror that forwards, is two int64 and a boolean: the offset that the link has
	// last seen at its source, the one that it has last offered there, and whether the group has committed here since forwarding began.
	TagSourceOffset = 10_097
)

// Tag returns the value of a tagged field that kmsg does not know.
func Tag(tags *kmsg.Tags, key uint32) (value []byte, found bool) {
	tags.Each(func(k uint32, v []byte) {
		if k == key {
			value, found = v, true
		}
	})
	return value, found
}
