// Package restore lists what a bucket holds, and restores a topic or a whole cluster from it.
//
// It reads the bucket itself, and changes a running cluster through requests, so the cluster's ACLs
// apply and its controllers need no access to the store. The leaders of the restored partitions then
// fetch the records. Every step keeps what the cluster already has, so a restore can be repeated.
//
// Nothing changes until the controller has accepted each topic, and all brokers have shown that they read
// this bucket. The package never replaces a manifest or a snapshot, so it cannot harm a live partition.
// A restore succeeds only when the leaders serve the restored records.
package restore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/cluster/tier/backup"
	"kserver/engine/objstore"
	"kserver/protocol/operations"
)

// RetentionHold is how long retention.ms spares the restored records.
const RetentionHold = operations.RetentionHold

// PointTime is operations.PointTime.
func PointTime(taken time.Time) string { return operations.PointTime(taken) }

// Restorer connects a bucket and a cluster.
type Restorer struct {
	Store  objstore.Store
	Client *kgo.Client // not needed by List and Verify
	// Timeout limits each request to the cluster.
	Timeout time.Duration
	// Progress is told of steps that take long.
	Progress func(string)
	// Rehearse makes RestoreCluster leave the bucket to the cluster that owns it.
	Rehearse bool
	// AcceptDamage restores topics some of whose records are missing from the bucket.
	AcceptDamage bool
	// AcceptEmpty restores a cluster although some of its topics have no backup.
	AcceptEmpty bool
	// Newest restores all records in the bucket, in place of the recovery point. NewestOffsets does so for the group offsets too.
	Newest, NewestOffsets bool
	// At selects the newest recovery point that was taken at or before it. The zero value selects the newest of all.
	At time.Time
	// AcceptOldPoint returns to a recovery point even if the next ones were held back for long.
	AcceptOldPoint bool
	// DryRun makes every operation return after its checks. Only the probe of checkBrokers is written, and deleted again.
	DryRun bool
}

// Report describes the content of a bucket, or what was restored from it.
type Report struct {
	// Owner is the cluster that writes to the bucket, and Heartbeat is when it last did.
	Owner     string    `json:"owner,omitempty"`
	Heartbeat time.Time `json:"heartbeat,omitzero"`
	// Metadata is the time of the last change in the backup of the metadata.
	Metadata time.Time `json:"metadata,omitzero"`
	Topics   []*Topic  `json:"topics"`
	ACLs     int       `json:"acls"`
	Users    int       `json:"users"`
	Quotas   int       `json:"quotas"`
	Groups   int       `json:"groups"`
	// RecoveryPoint is the time to which the topics return, or zero if they have their newest records. HeldBackBy is what the
	// next point was waiting for, if that is known.
	RecoveryPoint time.Time            `json:"recoveryPoint,omitzero"`
	HeldBackBy    *operations.Obstacle `json:"heldBackBy,omitempty"`
	// Points has the kept recovery points, oldest first, and HistoryBytes the size of the objects that only they need, if it is
	// known. Only List and Verify set them.
	Points       []Point `json:"points,omitempty"`
	HistoryBytes *int64  `json:"historyBytes,omitempty"`
	// LaterPoints counts the recovery points that a restore of the cluster gives up.
	LaterPoints int `json:"laterPoints,omitempty"`
	// NewerRecords is the sum of Topic.Newer.
	NewerRecords int64 `json:"newerRecords"`
	// OffsetsCut counts the group offsets that were after the end of their restored partition.
	OffsetsCut int `json:"offsetsCut"`
	// OffsetsAsOf is the time to which the group offsets return, or zero.
	OffsetsAsOf time.Time `json:"offsetsAsOf,omitzero"`
	// Rewound lists the group offsets that are older than the newest ones in the bucket.
	Rewound []Rewound `json:"rewound,omitempty"`
	// Rehearsal is true if the restored cluster only reads the bucket.
	Rehearsal bool `json:"rehearsal,omitempty"`
	// DryRun is true if nothing was changed.
	DryRun bool `json:"dryRun,omitempty"`
	// Warnings says what could not be read or restored as it was.
	Warnings []string `json:"warnings,omitempty"`
}

func (r *Report) warnf(format string, args ...any) {
	r.Warnings = append(r.Warnings, fmt.Sprintf(format, args...))
}

// Topic is a topic with its records in the bucket.
type Topic struct {
	backup.Topic
	// CopyOf is the name that the records had, if they are restored under another.
	CopyOf string `json:"copyOf,omitempty"`
	// Deleted is when the topic was deleted, or zero.
	Deleted time.Time `json:"deleted,omitzero"`
	// Unconfirmed is true if the cluster does not know the topic, but may never have deleted it.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
	// Stored has an element for each partition, which is nil if the bucket has none of its records.
	Stored []*backup.Stored `json:"stored"`
	// Damaged is true if some partitions could not be read.
	Damaged bool `json:"damaged,omitempty"`

	point *backup.Point // to which the topic returns; nil for its newest records
	// added counts the last partitions, which were added after that point and are not restored. Their records count as newer.
	added int32
	// leftOut counts the partitions after all others that an earlier restore has left out.
	leftOut int32
}

// Newer counts the records and transaction markers that the bucket has after the recovery point.
func (t *Topic) Newer() (n int64) {
	for _, s := range t.Stored {
		if s != nil {
			n += s.Newer
		}
	}
	return n
}

// Dropped counts the offsets that the topic has deleted, and that the recovery point still has.
func (t *Topic) Dropped() (n int64) {
	for _, s := range t.Stored {
		if s != nil {
			n += s.Dropped
		}
	}
	return n
}

// HasGaps reports whether a copy lacks deleted offsets after its start.
func (t *Topic) HasGaps() bool {
	return slices.ContainsFunc(t.Stored, func(s *backup.Stored) bool { return s != nil && s.Gaps > 0 })
}

// Start returns the first offset of a partition after a restore.
func (t *Topic) Start(partition int32) int64 {
	if s := t.Stored[partition]; s != nil {
		return s.Start
	}
	return 0
}

// End returns the offset at which a partition continues after a restore.
func (t *Topic) End(partition int32) int64 {
	if s := t.Stored[partition]; s != nil {
		return s.End
	}
	return 0
}

// ask calls the cluster within the timeout.
func ask[T any](ctx context.Context, r *Restorer, call func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	return call(ctx)
}

// retryPause is the time between two attempts of a request.
const retryPause = 200 * time.Millisecond
