package restore

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/backup"
	"kserver/internal/clock"
)

const (
	// noticeTime is enough for a healthy broker to note in the bucket that a topic was deleted.
	noticeTime = 5 * time.Second
	// firstNoteTime is also enough for a broker that is backing off after errors of the store.
	firstNoteTime = time.Minute
)

// chooseDeleted is choose among the topics in the bucket. A topic that was just deleted may not be there yet.
func (r *Restorer) chooseDeleted(ctx context.Context, m *backup.Metadata, nameOrID string, existing map[string]metadata.UUID,
	report *Report,
) (*Topic, error) {
	for began := time.Now(); ; {
		attempt := &Report{}
		// The backup still has a topic whose deletion the cluster has not yet recorded in the bucket.
		t, err := choose(append(describe(m).Topics, r.deleted(ctx, attempt)...), nameOrID, existing)
		if err == nil || time.Since(began) > noticeTime || clock.Wait(ctx, retryPause) != nil {
			report.Warnings = append(report.Warnings, attempt.Warnings...)
			return t, err
		}
	}
}

// awaitDeletion waits while brokers save the last records and the group offsets of a deleted topic. It then updates t,
// whose records must have been loaded, and returns the brokers' notes.
func (r *Restorer) awaitDeletion(ctx context.Context, t *Topic, report *Report) (backup.DeletionNotes, error) {
	notes, began, told := backup.DeletionNotes{}, time.Now(), false
	// news is the latest time in the bucket, and heard is when it was read. A broker's clock may be ahead.
	news, heard := t.Deleted, began
	for {
		if err := notes.Refresh(ctx, r.Store, t.Topic); err != nil {
			return nil, err
		}
		for _, n := range notes {
			if t.Topic = n.Topic; n.Written.After(news) {
				news, heard = n.Written, time.Now()
			}
		}
		records, offsets := missingNotes(t, notes)
		if records == 0 && offsets == 0 {
			break
		}
		timeout := backup.DeletionTimeout
		if len(notes) == 0 {
			timeout = firstNoteTime
		}
		unprotected := news.IsZero() && !slices.ContainsFunc(t.Stored, func(s *backup.Stored) bool { return s != nil })
		if silent := time.Since(heard) > timeout || !news.IsZero() && time.Since(news) > timeout; time.Since(began) > noticeTime {
			if silent || unprotected {
				warnOfMissing(t, records, offsets > 0 || len(notes) == 0, report)
				break
			}
			if !told {
				r.Progress("Waiting for the brokers to upload the rest of the topic.")
			}
			told = true
		}
		if err := clock.Wait(ctx, retryPause); err != nil {
			return nil, err
		}
	}
	for _, key := range slices.Sorted(maps.Keys(notes)) {
		if n := notes[key]; n.Abandoned {
			report.warnf("topic %s: the last records of partition %d are lost: its leader has logged why it gave up their upload", t.Name, n.Partition)
		}
	}
	return notes, r.loadStored(ctx, report)
}

// missingNotes counts the partitions of a topic, and those of __consumer_offsets, that have not reported that they are done.
func missingNotes(t *Topic, notes backup.DeletionNotes) (records, offsets int32) {
	var expected, saved int32
	records = t.Partitions
	for _, n := range notes {
		if expected = max(expected, n.OffsetsPartitions); n.OfOffsets {
			saved++
		} else if !n.Uploading {
			records--
		}
	}
	return max(records, 0), max(expected-saved, 0)
}

func warnOfMissing(t *Topic, records int32, offsets bool, report *Report) {
	if records > 0 {
		report.warnf("topic %s: %d of %d partitions were not uploaded after the deletion, and may lack their last records",
			t.Name, records, t.Partitions)
	}
	if offsets {
		report.warnf("topic %s: the offsets of some or all groups were not saved at the deletion, and are lost", t.Name)
	}
}

// restoreSavedOffsets commits the offsets that the groups had when a topic was deleted, and reports whether it could commit all.
// The topic has been restored, so a failure is a warning that tells the operator the offsets.
func (r *Restorer) restoreSavedOffsets(ctx context.Context, t *Topic, notes backup.DeletionNotes, report *Report) bool {
	groups := groupOffsets{}
	for _, n := range notes {
		for _, o := range n.Offsets {
			if o.Partition >= 0 && o.Partition < t.Partitions {
				groups.add(o.Group, t, kadm.Offset{Partition: o.Partition, At: o.Offset, Metadata: string(o.Metadata)}, report)
			}
		}
	}
	for _, group := range slices.Sorted(maps.Keys(groups)) {
		var wanted []string
		for _, o := range groups[group].Sorted() {
			wanted = append(wanted, fmt.Sprintf("%s-%d at %d", o.Topic, o.Partition, o.At))
		}
		if err := r.commit(ctx, group, groups[group], report); err != nil {
			report.warnf("cannot restore the offsets of group %s (%v): repeat the restore, or set them with kserver group reset-offsets: %s",
				group, err, strings.Join(wanted, ", "))
			continue
		}
		report.Groups++
	}
	return report.Groups == len(groups)
}
