package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"kserver/cluster/configs"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/bucket"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// atRisk says what happens unless all topics return to one recovery point.
const atRisk = "topics end at different times. Applications that keep a position or state in a topic, such as Kafka Connect " +
	"sources, Debezium, MirrorMaker and Kafka Streams, may skip records or count them twice, and a transaction may be incomplete"

// overdueMargin is added to three intervals to tell a recovery point that was held back from a current one.
const overdueMargin = 10 * time.Minute

// loadPoints returns empty points for a bucket that has none, and together with the error for one that has damaged ones. With
// r.At, they end at that time.
func (r *Restorer) loadPoints(ctx context.Context) (*backup.Points, error) {
	points, err := r.loadAllPoints(ctx)
	if err != nil && (r.At.IsZero() || !manifest.Lost(err)) {
		return points, err
	}
	return points, r.returnToAt(points)
}

func (r *Restorer) loadAllPoints(ctx context.Context) (*backup.Points, error) {
	points, err := backup.LoadPoints(ctx, r.Store)
	if errors.Is(err, objstore.ErrNotFound) {
		return points, nil
	}
	return points, err
}

// returnTo makes the topics of a report return to the recovery point, if there is one.
func (r *Report) returnTo(points *backup.Points, m *backup.Metadata) {
	point := points.Safe
	if r.HeldBackBy = points.Obstacle(m.Image); point == nil {
		r.warnf("the bucket has no recovery point, so %s", atRisk)
		return
	}
	r.RecoveryPoint, r.OffsetsAsOf = point.Taken, point.Taken
	for _, t := range r.Topics {
		marks, known := point.Topics[t.ID]
		switch {
		case !t.Deleted.IsZero(), t.Name == protocol.SchemasTopic: // later schemas do no harm, and clients may have their ids
		case !protected(t, m) && !configs.Tiered(t.Configs) && !slices.ContainsFunc(marks, hasSnapshot):
		case known && marks == nil, !known && t.LeaderEpoch >= backup.EpochMargin: // it was not uploaded then, or was restored later
			r.warnf("topic %s is not part of the recovery point, and has all its records that the bucket has", t.Name)
		default:
			t.point = point
		}
	}
}

// hasSnapshot reports whether a mark is of a snapshot, which outlasts a change of the cleanup policy.
func hasSnapshot(m operations.Mark) bool { return m.Snapshot != 0 }

func protected(t *Topic, m *backup.Metadata) bool {
	return configs.ProtectionOf(t.Configs, m.Defaults != nil && m.Defaults.Compact) == configs.Protected
}

// markIn returns the mark of a partition, or nil if there is no point.
func markIn(point *backup.Point, p manifest.Partition) *operations.Mark {
	if point == nil {
		return nil
	}
	return new(point.Mark(p))
}

// laterPoints returns the points if a running cluster has changed them since they were read, and otherwise nil.
func (r *Restorer) laterPoints(ctx context.Context, read *backup.Points) *backup.Points {
	now, err := backup.ReloadPoints(ctx, r.Store, read)
	if err != nil || read.Safe == nil || r.returnToAt(now) != nil {
		return nil
	}
	same := func(a, b *backup.Point) bool { return a.Is(b.Taken) }
	if now.Safe == nil || slices.EqualFunc(slices.Collect(now.Kept()), slices.Collect(read.Kept()), same) {
		return nil
	}
	return now
}

// checkAge leaves it to the user to give up the records of a long time, in which the old cluster published no recovery point.
func (r *Restorer) checkAge(ctx context.Context, p *plan) error {
	if p.report.NewerRecords == 0 || !r.At.IsZero() {
		return nil
	}
	owner, _, err := bucket.ReadOwner(ctx, r.Store) // claimBucket reports its errors
	age := owner.Heartbeat.Sub(p.point.Taken)
	if err != nil || owner.Cluster != p.metadata.Cluster || age < 3*p.point.Interval+overdueMargin || r.AcceptOldPoint {
		return nil
	}
	cause := ""
	if p.report.HeldBackBy != nil {
		cause = fmt.Sprintf(" (held back by %v)", p.report.HeldBackBy)
	}
	return fmt.Errorf("the cluster ran for %v after its last recovery point%s, and the bucket has up to %d newer records\n"+
		"return to that point with --accept-old-point, or restore all records with --newest: then %s",
		age.Round(time.Minute), cause, p.report.NewerRecords, atRisk)
}
