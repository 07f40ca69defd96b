package engine

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"kserver/engine/vfs"
)

// A leader that is the only member of its ISR notes that on the log's disk. After a crash, the note shows that the disk
// is no copy from a time when other replicas were in sync. cluster/LEADERSHIP.md has the rule. A missing or
// outdated note is safe, so no append waits for one.

// soleLeadersFile is in each log directory and holds a soleLeaderList.
const soleLeadersFile = "kserver-sole-leaders"

// maxSoleLeadersBytes bounds the file read.
const maxSoleLeadersBytes = 64 << 20

// soleLeadersRetry is the time from a failed write, as on a full disk, to the next.
const soleLeadersRetry = 5 * time.Second

// SoleLeader is the note that this broker has led a partition as the only member of its ISR.
type SoleLeader struct {
	TopicID        []byte `json:"topicId"`
	Partition      int32  `json:"partition"`
	LeaderEpoch    int32  `json:"leaderEpoch"`
	PartitionEpoch int32  `json:"partitionEpoch"`
	// End is an offset that the log had reached by then. Nothing above it was committed together with another replica.
	End int64 `json:"end"`
}

type soleLeaderList struct {
	Version int          `json:"version"`
	Logs    []SoleLeader `json:"logs"`
}

// SetSoleLeader says whether this leader is the only member of the ISR in these epochs. It does not wait for the disk.
func (l *Log) SetSoleLeader(sole bool, leaderEpoch, partitionEpoch int32) {
	if !sole {
		l.soleLeader.Store(nil)
	} else if before := l.soleLeader.Load(); before == nil || before.PartitionEpoch != partitionEpoch {
		note := &SoleLeader{Partition: l.tp.Partition, LeaderEpoch: leaderEpoch, PartitionEpoch: partitionEpoch, End: -1}
		if l.isLoaded() {
			note.End = l.durable.Load()
		}
		l.soleLeader.Store(note)
		l.dir().queueSoleLeaders()
	}
}

// writeSoleLeaders replaces the file with the notes of this run.
func (d *logDir) writeSoleLeaders() error {
	if d.Offline() != nil {
		return nil
	}
	var list soleLeaderList
	for _, l := range sortedLogs(d.logs()) {
		if set := l.soleLeader.Load(); set != nil {
			note := *set
			id, _ := l.TopicID()                    // zeros match no topic
			if note.TopicID = id[:]; note.End < 0 { // it was not loaded, and need not be for this
				note.End = d.checkpoints.Get(l.tp).RecoveryPoint
			}
			list.Logs = append(list.Logs, note)
		}
	}
	b, _ := json.Marshal(list) // cannot fail: only numbers and bytes
	if err := vfs.ReplaceFileDurably(d.FS, d.Path, filepath.Join(d.Path, soleLeadersFile), b); err != nil {
		d.retrySoleLeaders()
		return d.ChangeFailed(fmt.Errorf("write of %s: %w", soleLeadersFile, err))
	}
	return nil
}

// readSoleLeaders reads the notes of earlier runs. A file that cannot be used counts as absent.
func (d *logDir) readSoleLeaders() {
	var list soleLeaderList
	b, err := vfs.ReadFile(d.FS, filepath.Join(d.Path, soleLeadersFile), maxSoleLeadersBytes)
	if err == nil && json.Unmarshal(b, &list) == nil && list.Version == 0 {
		d.soleLeaders = slices.DeleteFunc(list.Logs, func(note SoleLeader) bool { return len(note.TopicID) != 16 })
	}
}

// SoleLeaders returns the notes that startup has found. Each TopicID has 16 bytes.
func (m *LogManager) SoleLeaders() (notes []SoleLeader) {
	for _, d := range m.partitionDirs() {
		notes = append(notes, d.soleLeaders...)
	}
	return notes
}
