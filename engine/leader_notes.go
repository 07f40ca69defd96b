package engine

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"kserver/engine/vfs"
)

// A leader whose ISR lacks a replica notes that on the log's disk. After a crash, the note shows that the disk
// is no copy from a time when that replica was in sync. cluster/LEADERSHIP.md has the rule. A missing or
// outdated note is safe, so no append waits for one.

// leaderNotesFile is in each log directory and holds a leaderNoteList.
const leaderNotesFile = "kserver-sole-leaders"

// maxLeaderNotesBytes bounds the file read.
const maxLeaderNotesBytes = 64 << 20

// leaderNotesRetry is the time from a failed write, as on a full disk, to the next.
const leaderNotesRetry = 5 * time.Second

// LeaderNote is the note that this broker has led an under-replicated partition.
type LeaderNote struct {
	TopicID        []byte `json:"topicId"`
	Partition      int32  `json:"partition"`
	LeaderEpoch    int32  `json:"leaderEpoch"`
	PartitionEpoch int32  `json:"partitionEpoch"`
	// MetadataOffset is the last metadata record that the leader had applied, or 0 if that is unknown.
	MetadataOffset int64 `json:"metadataOffset"`
	// End is an offset that the log had reached by then. Nothing above it was committed together with a replica outside the ISR.
	End int64 `json:"end"`
	// Sent is the end of the records that were sent since then to brokers that count as down, or 0.
	Sent int64 `json:"sent,omitempty"`
	// ReplicatedTo is the high watermark when all replicas were last in sync, or 0 if that is unknown.
	ReplicatedTo int64 `json:"replicatedTo,omitempty"`
	// Sole means that the leader was the only member of the ISR.
	Sole bool `json:"-"`
}

// leaderNoteList has two lists, because earlier releases take every entry of the first for the note of a sole leader.
type leaderNoteList struct {
	Version       int          `json:"version"`
	Sole          []LeaderNote `json:"logs"`
	WithFollowers []LeaderNote `json:"withFollowers,omitempty"`
}

type leaderNoteKey struct {
	topicID   [16]byte
	partition int32
}

// removedNote is the value of Log.leaderNote that hides the note of an earlier run.
var removedNote = new(LeaderNote)

// SetLeaderNote replaces the log's note, unless that is of the same partition epoch. It does not wait for the disk.
func (l *Log) SetLeaderNote(sole bool, leaderEpoch, partitionEpoch int32, metadataOffset, replicatedTo int64) {
	if before := l.leaderNote.Load(); before != nil && before.PartitionEpoch == partitionEpoch {
		return
	}
	id, _ := l.TopicID() // zeros match no topic
	note := &LeaderNote{
		TopicID: id[:], Partition: l.tp.Partition, LeaderEpoch: leaderEpoch, PartitionEpoch: partitionEpoch,
		MetadataOffset: metadataOffset, End: -1, ReplicatedTo: replicatedTo, Sole: sole,
	}
	if l.isLoaded() {
		note.End = l.durable.Load()
	}
	l.leaderNote.Store(note)
	l.dir().queueLeaderNotes()
}

// NoteSent raises LeaderNote.Sent in the note of this run, if there is one. It does not wait for the disk.
func (l *Log) NoteSent(end int64) {
	for {
		before := l.leaderNote.Load()
		if before == nil || before == removedNote || end <= max(before.End, before.Sent) {
			return
		}
		note := *before
		if note.Sent = end; l.leaderNote.CompareAndSwap(before, &note) {
			l.dir().queueLeaderNotes()
		}
	}
}

// NoteReplicatedTo stores a leader's LeaderNote.ReplicatedTo on its follower, which may lead next. If the log has no note,
// it gets one that proves nothing else. It does not wait for the disk.
func (l *Log) NoteReplicatedTo(offset int64) {
	before, latest := l.leaderNote.Load(), l.latestNote()
	if latest == nil {
		id, _ := l.TopicID()
		latest = &LeaderNote{TopicID: id[:], Partition: l.tp.Partition, LeaderEpoch: -1, PartitionEpoch: -1}
	} else if latest.ReplicatedTo == offset {
		return
	}
	note := *latest
	if note.ReplicatedTo = offset; l.leaderNote.CompareAndSwap(before, &note) {
		l.dir().queueLeaderNotes()
	}
}

// RemoveLeaderNote removes the log's note, if it has one. It does not wait for the disk.
func (l *Log) RemoveLeaderNote() {
	if l.latestNote() != nil {
		l.leaderNote.Store(removedNote)
		l.dir().queueLeaderNotes()
	}
}

// LeaderNote returns the log's latest note, which may be of an earlier run.
func (l *Log) LeaderNote() (note LeaderNote, found bool) {
	latest := l.latestNote()
	if latest == nil {
		return note, false
	}
	if note = *latest; note.End < 0 { // it was not loaded, and need not be for this
		note.End = l.dir().checkpoints.Get(l.tp).RecoveryPoint
	}
	return note, true
}

func (l *Log) latestNote() *LeaderNote {
	switch note := l.leaderNote.Load(); note {
	case removedNote:
		return nil
	case nil:
		id, _ := l.TopicID()
		return l.dir().leaderNotes[leaderNoteKey{id, l.tp.Partition}]
	default:
		return note
	}
}

// writeLeaderNotes replaces the file with the latest notes of the directory's logs.
func (d *logDir) writeLeaderNotes() error {
	if d.Offline() != nil {
		return nil
	}
	var list leaderNoteList
	for _, l := range sortedLogs(d.logs()) {
		switch note, found := l.LeaderNote(); {
		case note.Sole:
			list.Sole = append(list.Sole, note)
		case found:
			list.WithFollowers = append(list.WithFollowers, note)
		}
	}
	b, _ := json.Marshal(list) // cannot fail: only numbers and bytes
	if err := vfs.ReplaceFileDurably(d.FS, d.Path, filepath.Join(d.Path, leaderNotesFile), b); err != nil {
		d.retryLeaderNotes()
		return d.ChangeFailed(fmt.Errorf("write of %s: %w", leaderNotesFile, err))
	}
	return nil
}

// readLeaderNotes reads the notes of earlier runs. A file that cannot be used counts as absent.
func (d *logDir) readLeaderNotes() {
	var list leaderNoteList
	b, err := vfs.ReadFile(d.FS, filepath.Join(d.Path, leaderNotesFile), maxLeaderNotesBytes)
	if err != nil || json.Unmarshal(b, &list) != nil || list.Version != 0 {
		return
	}
	d.leaderNotes = map[leaderNoteKey]*LeaderNote{}
	for i, note := range slices.Concat(list.Sole, list.WithFollowers) {
		if len(note.TopicID) != 16 {
			continue
		}
		if note.Sole = i < len(list.Sole); note.Sole {
			d.soleLeaders = append(d.soleLeaders, note)
		}
		d.leaderNotes[leaderNoteKey{[16]byte(note.TopicID), note.Partition}] = &note
	}
}

// SoleLeaders returns the notes of a sole leader that startup has found. Each TopicID has 16 bytes.
func (m *LogManager) SoleLeaders() (notes []LeaderNote) {
	for _, d := range m.partitionDirs() {
		notes = append(notes, d.soleLeaders...)
	}
	return notes
}
