package share

import (
	"time"

	"kserver/cluster/coordinator/share/deadletter"
	"kserver/cluster/coordinator/share/state"
	"kserver/cluster/replica"
	"kserver/internal/clock"
	"kserver/protocol"
)

// Settings holds the configuration of one share group.
type Settings struct {
	Deliveries int           // share.delivery.count.limit
	Locks      int           // share.partition.max.record.locks
	Lock       time.Duration // share.record.lock.duration.ms
	Renew      bool          // share.renew.acknowledge.enable
	// ReadCommitted is share.isolation.level: the group gets no records of transactions that are open or aborted.
	ReadCommitted bool
	// DeadLetters is set if the group has a dead-letter topic, and share.version allows that.
	DeadLetters bool
	// Begin returns share.auto.offset.reset as a timestamp for ListOffsets.
	Begin func(now time.Time) int64
	// BeginIsDefault means that the group does not set share.auto.offset.reset.
	BeginIsDefault bool
}

// States stores the state of share-partitions. state.Client implements it.
type States interface {
	Read(k state.Key, leaderEpoch int32, done func(state.State, *protocol.Error))
	Write(k state.Key, change state.Change, done func(*protocol.Error))
}

// Config configures a Manager. All fields are required.
type Config struct {
	Replicas    *replica.Manager
	States      States
	DeadLetters *deadletter.Writer
	// Settings returns a group's current settings. It must not block.
	Settings func(group string) Settings
	// RestoredEnds is metadata.MetadataImage.RestoredEnds of the current image.
	RestoredEnds func(topic [16]byte) []int64
	// MaxSessions is group.share.max.share.sessions.
	MaxSessions func() int
	// Do schedules a function that may block.
	Do    func(func())
	Clock clock.Clock
}
