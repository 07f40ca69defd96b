package engine

import (
	"strings"
	"testing"

	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
)

// TestTruncateTogether: logs that are truncated together leave the journal in one round, and their
// recovery points are lowered in one write.
func TestTruncateTogether(t *testing.T) {
	fault := vfs.NewFault(vfs.NewMem())
	m, logs := journaledLogs(t, fault, 50, 5)
	defer func() {
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	}()
	var to []Truncation
	for _, l := range logs {
		to = append(to, Truncation{By: l.Unreplicated(), Offset: 3})
	}
	below := logs[len(logs)-1]
	below.UpdateHighWatermark(5)
	if err := below.SetLogStartOffset(4); err != nil {
		t.Fatal(err)
	}
	if err := m.Checkpoint(); err != nil {
		t.Fatal(err)
	}
	for _, l := range logs { // the checkpoint has emptied the journal
		appendBatch(t, l, batchSpec{})
	}
	m.Step()
	rounds := m.Dirs()[0].Commits.Rounds
	fault.StartLog()
	if failed := m.Truncate(to); len(failed) != 1 || failed[below] == nil {
		t.Errorf("failed: %v", failed)
	}
	points := 0
	for _, op := range fault.Log() {
		if strings.HasPrefix(op, "rename") && strings.Contains(op, ondisk.RecoveryPointFile) {
			points++
		}
	}
	if took := m.Dirs()[0].Commits.Rounds - rounds; took != 1 || points != 1 {
		t.Errorf("%d logs took %d rounds and %d writes of the recovery points", len(logs), took, points)
	}
	for _, l := range logs {
		if end := l.LogEndOffset(); l != below && end != 3 {
			t.Errorf("%s ends at %d", l.TopicPartition(), end)
		}
	}
}
