package health

import (
	"fmt"
	"slices"
	"time"

	"github.com/dustin/go-humanize/english"

	"kserver/protocol/operations"
)

// judgeBackup adds what is wrong with the backup. An outage of the store does not affect clients, so it is only a warning.
func (e *evaluation) judgeBackup() {
	b, h := e.Backup, &e.health
	if h.Backup = b; b == nil {
		return
	}
	for _, p := range b.Problems {
		to := &h.Warnings
		if p.Misplaced {
			to = &h.Problems
		}
		*to = append(*to, fmt.Sprintf("broker %d writes nothing to the object store: %s", p.Broker, p.Text))
	}
	if p := b.RecoveryPoint; p != nil && p.HeldBackBy != nil {
		h.Warnings = append(h.Warnings, "the next recovery point is overdue, so a restore of the cluster would lose more than usual")
	}
	if b.Refused > 0 {
		h.Problems = append(h.Problems, fmt.Sprintf("the bucket has records that %s lost, and gets no new ones: the leaders' logs name them. "+
			"Restore the bucket, or give up those records with `kserver restore claim`",
			english.Plural(b.Refused, "partition has", "partitions have")))
	}
	if slices.ContainsFunc(b.Unprotected.Items, func(t operations.UnprotectedTopic) bool { return !t.Chosen }) {
		h.Warnings = append(h.Warnings, "the bucket does not get the records of some topics: "+
			"set log.remote.storage.enable=true on the brokers, or remote.storage.enable on each topic")
	}
	if len(b.Unreported) > 0 {
		h.Unchecked = append(h.Unchecked, fmt.Sprintf("the age of the backup on the brokers %v: they have not reported it", b.Unreported))
	}
}

// BackupLags says in words how old the changes are that a restore would lack.
func BackupLags(b *operations.Backup) string {
	if b.MetadataLagMs == operations.LagUnknown {
		return "unknown"
	}
	return fmt.Sprintf("tiered topics %s, compacted topics %s, group offsets %s, metadata %s",
		age(b.RecordsLagMs), age(b.SnapshotsLagMs), age(b.OffsetsLagMs), age(b.MetadataLagMs))
}

// RecoveryPoint says in words how old the recovery point is, and what holds the next one back.
func RecoveryPoint(b *operations.Backup) string {
	p, text := b.RecoveryPoint, "none yet"
	if p == nil {
		return "unknown"
	}
	if !p.Taken.IsZero() {
		text = fmt.Sprint(age(p.AgeMs), " old")
	}
	if p.HeldBackBy != nil {
		text += ", held back by " + p.HeldBackBy.String()
	}
	return text
}

func age(ms int64) time.Duration { return (time.Duration(ms) * time.Millisecond).Round(time.Second) }
