package operations

import (
	"fmt"
	"time"
)

// TakePoint is the request for one round of a recovery point. Package tier describes the protocol.
type TakePoint struct {
	Round Round `json:"round"`
	// Taken identifies the point, and MetadataOffset is the version of the metadata that all brokers must have.
	Taken          time.Time `json:"taken"`
	MetadataOffset int64     `json:"metadataOffset"`
}

// Round is a step of TakePoint.
type Round string

// The rounds, in their order. RoundCancel replaces RoundResume if a broker has failed to hold.
const (
	RoundPrepare Round = "prepare"
	RoundHold    Round = "hold"
	RoundResume  Round = "resume"
	RoundCancel  Round = "cancel"
)

// Obstacle is what holds the next recovery point back.
type Obstacle struct {
	// What names a partition, a broker or the metadata. Topic is set for a partition.
	What  string `json:"what"`
	Topic string `json:"topic,omitempty"`
	Why   string `json:"why"`
}

// PartitionObstacle returns the Obstacle that names a partition.
func PartitionObstacle(topic string, partition int32, why string) *Obstacle {
	return &Obstacle{What: fmt.Sprintf("%s-%d", topic, partition), Topic: topic, Why: why}
}

// BrokerObstacle returns the Obstacle that names a broker.
func BrokerObstacle(id int32, why string) *Obstacle {
	return &Obstacle{What: fmt.Sprint("broker ", id), Why: why}
}

func (o *Obstacle) String() string { return o.What + ": " + o.Why }

// DefaultBackupRetention is the default of remote.log.backup.retention.ms, unless remote.log.delete.grace.ms is shorter.
const DefaultBackupRetention = 24 * time.Hour

// RecoveryPoint describes the state to which a restore of the cluster would return.
type RecoveryPoint struct {
	// Taken is zero if the bucket has no point yet. AgeMs then counts from the start of the broker.
	Taken time.Time `json:"taken,omitzero"`
	AgeMs int64     `json:"age_ms"`
	// RetentionMs is for how long the bucket keeps some of the older points.
	RetentionMs int64 `json:"retention_ms,omitempty"`
	// KeepsDeleted means that all brokers also keep these for that long: the deleted records of tiered topics, and the last point
	// before a change of settings with which another topic keeps fewer records.
	KeepsDeleted bool `json:"keeps_deleted,omitempty"`
	// HeldBackBy is nil unless the next point is overdue.
	HeldBackBy *Obstacle `json:"held_back_by,omitempty"`
}

// PointTime prints the time of a recovery point so that kserver restore --at selects exactly that point.
func PointTime(taken time.Time) string { return taken.UTC().Format("2006-01-02T15:04:05.000Z07:00") }

// restricted returns p, which may be nil, without the name of a topic that is not visible.
func (p *RecoveryPoint) restricted(visible func(topic string) bool) *RecoveryPoint {
	if p == nil || p.HeldBackBy == nil || p.HeldBackBy.Topic == "" || visible(p.HeldBackBy.Topic) {
		return p
	}
	restricted := *p
	restricted.HeldBackBy = &Obstacle{What: "a partition", Why: p.HeldBackBy.Why}
	return &restricted
}

// Mark is the state of one partition in a recovery point. The zero value is an unused partition.
type Mark struct {
	// Start and End are offsets; End is exclusive. LastEpoch is the leader epoch of the record before End.
	Start     int64 `json:"start,omitzero"`
	End       int64 `json:"end,omitzero"`
	LastEpoch int32 `json:"lastEpoch,omitzero"`
	// Snapshot identifies the content of a compacted partition. It is 0 for a tiered one.
	Snapshot int64 `json:"snapshot,omitzero"`
}
