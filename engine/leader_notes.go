package engine

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/partlog"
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
type LeaderNote = ondisk.LeaderNote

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

// removedNote is the note of this run that hides the note of an earlier run.
var removedNote = new(LeaderNote)

// LeaderNotes reads and changes the note of one log. No method waits for the disk.
type LeaderNotes struct{ log partlog.View }

// LeaderNotesOf returns the LeaderNotes of a log.
func LeaderNotesOf(l *Log) LeaderNotes { return LeaderNotes{partlog.ViewOf(l)} }

// Set replaces the log's note, unless that is of the same partition epoch.
func (n LeaderNotes) Set(sole bool, leaderEpoch, partitionEpoch int32, metadataOffset, replicatedTo int64) {
	l := n.log
	if before := l.LeaderNote().Load(); before != nil && before.PartitionEpoch == partitionEpoch {
		return
	}
	id, _ := l.TopicID() // zeros match no topic
	note := &LeaderNote{
		TopicID: id[:], Partition: l.TopicPartition().Partition, LeaderEpoch: leaderEpoch, PartitionEpoch: partitionEpoch,
		MetadataOffset: metadataOffset, End: -1, ReplicatedTo: replicatedTo, Sole: sole,
	}
	if l.IsLoaded() {
		note.End = l.DurableEndOffset()
	}
	l.LeaderNote().Store(note)
	n.dir().queueLeaderNotes()
}

// SetSent raises LeaderNote.Sent in the note of this run, if there is one.
func (n LeaderNotes) SetSent(end int64) {
	for {
		before := n.log.LeaderNote().Load()
		if before == nil || before == removedNote || end <= max(before.End, before.Sent) {
			return
		}
		note := *before
		note.Sent = end
		if n.log.LeaderNote().CompareAndSwap(before, &note) {
			n.dir().queueLeaderNotes()
		}
	}
}

// SetReplicatedTo stores a leader's LeaderNote.ReplicatedTo on its follower, which may lead next. If the log has no note,
// it gets one that proves nothing else.
func (n LeaderNotes) SetReplicatedTo(offset int64) {
	l := n.log
	before, latest := l.LeaderNote().Load(), n.latest()
	if latest == nil {
		id, _ := l.TopicID()
		latest = &LeaderNote{TopicID: id[:], Partition: l.TopicPartition().Partition, LeaderEpoch: -1, PartitionEpoch: -1}
	} else if latest.ReplicatedTo == offset {
		return
	}
	note := *latest
	note.ReplicatedTo = offset
	if l.LeaderNote().CompareAndSwap(before, &note) {
		n.dir().queueLeaderNotes()
	}
}

// Remove removes the log's note, if it has one.
func (n LeaderNotes) Remove() {
	if n.latest() != nil {
		n.log.LeaderNote().Store(removedNote)
		n.dir().queueLeaderNotes()
	}
}

// Get returns the log's latest note, which may be of an earlier run.
func (n LeaderNotes) Get() (note LeaderNote, found bool) {
	latest := n.latest()
	if latest == nil {
		return note, false
	}
	note = *latest
	if note.End < 0 { // it was not loaded, and need not be for this
		note.End = n.dir().Checkpoints.Get(n.log.TopicPartition()).RecoveryPoint
	}
	return note, true
}

func (n LeaderNotes) latest() *LeaderNote {
	l := n.log
	switch note := l.LeaderNote().Load(); note {
	case removedNote:
		return nil
	case nil:
		id, _ := l.TopicID()
		return n.dir().leaderNotes[leaderNoteKey{id, l.TopicPartition().Partition}]
	default:
		return note
	}
}

func (n LeaderNotes) dir() *logDir { return dirOf(n.log.Log) }

// writeLeaderNotes replaces the file with the latest notes of the directory's logs.
func (d *logDir) writeLeaderNotes() error {
	if d.Offline() != nil {
		return nil
	}
	var list leaderNoteList
	for _, l := range partlog.SortLogs(d.Logs()) {
		switch note, found := LeaderNotesOf(l).Get(); {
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
		note.Sole = i < len(list.Sole)
		if note.Sole {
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
