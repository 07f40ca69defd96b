package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"kserver/client/cli"
	"kserver/cmd/kserver/internal/restore"
)

func printBucket(out *strings.Builder, r *restore.Report) error {
	if r.Owner != "" {
		fmt.Fprintf(out, "The bucket belongs to the cluster %s, last seen at %s.\n", r.Owner, moment(r.Heartbeat))
	}
	fmt.Fprintf(out, "Metadata of %s. ACLs: %d. Users: %d. Quotas: %d.\n", moment(r.Metadata), r.ACLs, r.Users, r.Quotas)
	printPoint(out, r)
	printDropped(out, r)
	out.WriteString("\n")
	var rows [][]string
	for _, t := range r.Topics {
		deleted := moment(t.Deleted)
		if t.Unconfirmed {
			deleted = "unknown"
		}
		rows = append(rows, append(storedRow(t), deleted, t.ID.String()))
	}
	if err := cli.Table(out, storedHeadings+" DELETED ID", rows); err != nil {
		return err
	}
	return printPoints(out, r)
}

// printPoints lists the kept recovery points, each with the topics that have lost the most records before the next.
func printPoints(out *strings.Builder, r *restore.Report) error {
	if len(r.Points) == 0 {
		return nil
	}
	size := "an unknown size"
	if r.HistoryBytes != nil {
		size = humanize.IBytes(uint64(*r.HistoryBytes))
	}
	fmt.Fprintf(out, "\nRecovery points: %d. Deleted and replaced records that the bucket keeps: %s.\n", len(r.Points), size)
	var rows [][]string
	for _, point := range r.Points {
		var count int64
		var deleted []string
		for _, t := range slices.SortedStableFunc(slices.Values(point.Topics), mostDeletedFirst) {
			for i := range t.Ends {
				count += t.Ends[i] - t.Starts[i]
			}
			if t.Dropped > 0 {
				deleted = append(deleted, fmt.Sprintf("%s %d", t.Name, t.Dropped))
			}
		}
		age := time.Since(point.Taken).Round(time.Second)
		rows = append(rows, []string{restore.PointTime(point.Taken), age.String(), fmt.Sprint(count), firstOf(deleted)})
	}
	return cli.Table(out, "POINT AGE COUNT DELETED-BEFORE-THE-NEXT", rows)
}

func mostDeletedFirst(a, b restore.PointTopic) int { return cmp.Compare(b.Dropped, a.Dropped) }

// printPoint says to which time a restore of the cluster returns, and what it leaves out.
func printPoint(out *strings.Builder, r *restore.Report) {
	if !r.RecoveryPoint.IsZero() {
		fmt.Fprintf(out, "Recovery point: %s, %v ago.\n", restore.PointTime(r.RecoveryPoint),
			time.Since(r.RecoveryPoint).Round(time.Second))
	} else if !r.OffsetsAsOf.IsZero() {
		fmt.Fprintf(out, "The group offsets are those of %s.\n", moment(r.OffsetsAsOf))
	}
	if r.HeldBackBy != nil {
		fmt.Fprintf(out, "The next recovery point was waiting for %v.\n", r.HeldBackBy)
	}
	var newer []string
	for _, t := range r.Topics {
		if n := t.Newer(); n > 0 {
			newer = append(newer, fmt.Sprintf("%s %d", t.Name, n))
		}
	}
	if len(newer) > 0 {
		fmt.Fprintf(out, "Newer records in the bucket, with transaction markers: %d (%s).\n", r.NewerRecords, firstOf(newer))
	}
}

// printDropped names the topics that have deleted records since the recovery point.
func printDropped(out *strings.Builder, r *restore.Report) {
	var dropped []string
	for _, t := range r.Topics {
		if n := t.Dropped(); n > 0 {
			dropped = append(dropped, fmt.Sprintf("%s %d", t.Name, n))
		}
	}
	if len(dropped) > 0 {
		fmt.Fprintf(out, "Deleted records that the recovery point still has: %s.\n", firstOf(dropped))
		out.WriteString("While the bucket keeps them, kserver restore topic TOPIC --as NAME brings them back.\n")
	}
}

// printCopied describes a restore under another name. end says how far its records reach.
func printCopied(out *strings.Builder, t *restore.Topic, end string, dryRun bool) {
	if dryRun {
		fmt.Fprintf(out, "\nNothing was changed. %s would get the records of %s up to %s.\n", t.Name, t.CopyOf, end)
		return
	}
	outcome := "Restored"
	if t.HasGaps() {
		outcome = "Restored with gaps"
	}
	fmt.Fprintf(out, "\n%s. %s has the records of %s up to %s.\n", outcome, t.Name, t.CopyOf, end)
	out.WriteString("Its retention is unlimited until you change it. Group offsets and ACLs were not copied.\n")
	if t.Configs["cleanup.policy"] == "compact" {
		out.WriteString("It is not compacted until you lower its min.compaction.lag.ms.\n")
	}
}

func printVerified(out *strings.Builder, r *restore.Report) error {
	err := printBucket(out, r)
	out.WriteString("\nVerified. All objects that a restore needs are intact.\n")
	return err
}

func printRestoredTopics(out *strings.Builder, r *restore.Report) error {
	var rows [][]string
	var empty []string
	for _, t := range r.Topics {
		row := storedRow(t)
		if rows = append(rows, row); row[2] == noRecords && t.Newer() == 0 {
			empty = append(empty, t.Name)
		}
	}
	if err := cli.Table(out, storedHeadings, rows); err != nil {
		return err
	}
	end := "the last upload"
	if !r.RecoveryPoint.IsZero() {
		end = "the recovery point"
	}
	if len(r.Topics) == 1 && r.Topics[0].CopyOf != "" {
		printCopied(out, r.Topics[0], end, r.DryRun)
		printPoint(out, r)
		return nil
	}
	outcome := "Restored. Records after " + end + " are lost"
	switch {
	case r.DryRun:
		outcome = "Nothing was changed. This could be restored, without the records after " + end
	case slices.ContainsFunc(r.Topics, func(t *restore.Topic) bool { return t.Damaged }):
		outcome = "Restored in part. Damaged records, and those after " + end + ", are lost"
	case r.Rehearsal:
		outcome = "Rehearsed. A restore would lose the records after " + end
	}
	fmt.Fprintf(out, "\n%s: UNTIL is the earliest time at which a partition ends.\n", outcome)
	fmt.Fprintf(out, "For %.0f hours, or until you lower it, retention.ms deletes nothing from restored topics.\n",
		restore.RetentionHold.Hours())
	if len(empty) > 0 {
		fmt.Fprintf(out, "Empty or without a backup, and so restored without records: %s.\n", firstOf(empty))
	}
	return nil
}

func printRestoredCluster(out *strings.Builder, r *restore.Report) error {
	if err := printRestoredTopics(out, r); err != nil {
		return err
	}
	fmt.Fprintf(out, "Metadata of %s. ACLs: %d. Users: %d. Quotas: %d.\n", moment(r.Metadata), r.ACLs, r.Users, r.Quotas)
	if printPoint(out, r); r.NewerRecords > 0 && (r.DryRun || r.Rehearsal) {
		out.WriteString("--newest restores them too, but applications with a position or state in a topic may then skip or repeat work.\n")
	} else if r.NewerRecords > 0 {
		out.WriteString("They were left out. For remote.log.delete.grace.ms, kserver restore newer TOPIC prints them.\n")
	}
	if r.LaterPoints > 0 && !r.Rehearsal {
		fmt.Fprintf(out, "Later recovery points, which this restore gives up: %d.\n", r.LaterPoints)
	}
	if r.DryRun { // the offsets depend on the restored partitions
		return nil
	}
	fmt.Fprintf(out, "Groups with offsets: %d. Offsets that were moved back to the end of their partition: %d.\n", r.Groups, r.OffsetsCut)
	if len(r.Rewound) == 0 {
		return nil
	}
	out.WriteString("\nThese groups process records again, up to NEWEST, because what they wrote may be lost:\n")
	var rows [][]string
	for _, o := range r.Rewound {
		rows = append(rows, []string{o.Group, o.Topic, fmt.Sprint(o.Partition), fmt.Sprint(o.Offset), fmt.Sprint(o.Newest)})
	}
	return cli.Table(out, "GROUP TOPIC PARTITION OFFSET NEWEST", rows)
}

const (
	storedHeadings = "TOPIC PARTITIONS RECORDS SIZE FIRST-OFFSETS END-OFFSETS COUNT UNTIL"
	noRecords      = "none"
)

// storedRow sums up the partitions of a topic in the bucket.
func storedRow(t *restore.Topic) []string {
	kind := noRecords
	var bytes, count int64
	var until time.Time
	var starts, ends []string
	for i, s := range t.Stored {
		start, end := t.Start(int32(i)), t.End(int32(i))
		if starts, ends = append(starts, fmt.Sprint(start)), append(ends, fmt.Sprint(end)); end == 0 {
			continue
		}
		count += end - start
		if kind = "tiered"; s.Snapshot {
			kind = "snapshot"
		}
		if bytes += s.Bytes; !s.Until.IsZero() && (until.IsZero() || s.Until.Before(until)) {
			until = s.Until
		}
	}
	if t.Damaged {
		kind = "damaged"
	}
	return []string{
		t.Name, fmt.Sprint(t.Partitions), kind, humanize.IBytes(uint64(bytes)), someOffsets(starts), someOffsets(ends), fmt.Sprint(count),
		moment(until),
	}
}

func someOffsets(offsets []string) string {
	const shown = 4 // --output json has all
	if len(offsets) > shown {
		offsets = append(offsets[:shown], "...")
	}
	return strings.Join(offsets, ",")
}

func moment(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339)
}
