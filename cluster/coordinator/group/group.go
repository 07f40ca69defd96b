package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

// Kind is the type of a group, as ListGroups names it (KIP-848).
type Kind string

// The kinds of groups.
const (
	KindClassic  Kind = "classic"
	KindConsumer Kind = "consumer"
	KindShare    Kind = "share"
	KindStreams  Kind = "streams"
)

// group is the interface that the shard and the type-independent requests use for groups of every type.
type group interface {
	// listed returns the group's ListGroups entry: id, type, protocol type and state.
	listed() kmsg.ListGroupsResponseGroup
	// size is the number of its members.
	size() int
	// isEmpty reports whether the group has no members and may be deleted.
	isEmpty() bool
	// expires reports whether the group should be removed once it has no offsets.
	expires() bool
	// subscribes reports whether members read the topic, so that its offsets are in use.
	subscribes(topic string) bool
	// unusedSince returns the time, in Unix ms, at which retention starts for an offset of topic
	// that was committed at commitMs. ok is false while the offset is in use.
	unusedSince(topic string, commitMs int64) (ms int64, ok bool)
	// checkCommit validates an offset commit by c. It may return a further check to run on each partition.
	checkCommit(ev *coordinator.Event, s *shard, c *committer) (commitCheck, protocol.ErrorCode)
	// checkFetch validates an offset fetch. A request without a member (nil memberID and negative
	// epoch) is always allowed.
	checkFetch(memberID *string, epoch int32) protocol.ErrorCode
	// tombstones returns the records that delete the group, but not its offsets.
	tombstones() []coordinator.Record
	// loaded starts the group's timers after the last record has been replayed.
	loaded(ev *coordinator.Event, s *shard)
	// unloaded stops the group's timers and fails its parked requests with code.
	unloaded(ev *coordinator.Event, s *shard, code protocol.ErrorCode)
}

// committer identifies the sender of an OffsetCommit or TxnOffsetCommit request.
type committer struct {
	memberID      string
	instanceID    *string
	epoch         int32 // generation or member epoch, negative when none is given
	transactional bool
	version       int16 // of OffsetCommit
}

// anonymous reports whether the request has no member id, instance id or epoch.
func (c *committer) anonymous() bool {
	return c.epoch < 0 && c.memberID == "" && c.instanceID == nil
}

// commitCheck validates one partition of a commit. A nil commitCheck accepts all partitions.
type commitCheck func(topic [16]byte, partition int32) protocol.ErrorCode
