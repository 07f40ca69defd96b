package engine

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/partlog"
	"kserver/engine/vfs"
)

// A replica that has lost acknowledged records must not be elected, so a broker reports its losses to
// the controller before it is unfenced. This file keeps the evidence, and keeps it across crashes until
// the report is committed (SetBrokerEpoch):
//
//   - A log that the operator marked as lost has a directory <topic>-<partition>-delete.
//   - journalLostFile says that the operator gave up the commit journal.
//   - unsyncedFile lists the topics that a run has written without syncing. Its absence means "any log
//     may be short", so removing it is always safe.
//
// Startup destroys two kinds of evidence: it removes the clean shutdown marker, and cuts torn tails. It
// first notes them in unsyncedFile, so a run that ends before its report passes on what it found.

// unsyncedFile is in each log directory and holds an unsyncedList.
const unsyncedFile = "kserver-unsynced"

// journalLostFile is an empty file in a log directory.
const journalLostFile = "kserver-journal-lost"

const (
	// maxUnsyncedTopics limits the length of the list, and therefore how often a run rewrites it. With
	// more topics, the file is removed.
	maxUnsyncedTopics = 64
	// maxUnsyncedBytes bounds the file read.
	maxUnsyncedBytes = 64 << 10
)

// unsyncedList records that during BrokerEpoch all records were synced before they were acknowledged,
// except in Topics.
type unsyncedList struct {
	// Version is 1 if Cut has a topic, and otherwise 0. Releases that do not know Cut ignore version 1.
	Version     int      `json:"version"`
	BrokerEpoch int64    `json:"brokerEpoch"`
	Topics      []string `json:"topics"`
	// CleanEpoch is the broker epoch of the clean shutdown marker that a later run has removed, or -1.
	CleanEpoch int64 `json:"cleanEpoch"`
	// Cut lists the topics in which a later run has truncated a log. More than maxUnsyncedTopics stand for all.
	Cut []string `json:"cut,omitempty"`
}

// noList is the meaning of an absent unsyncedFile.
var noList = unsyncedList{BrokerEpoch: -1, CleanEpoch: -1}

func (u *unsyncedList) hasCut(topic string) bool {
	return len(u.Cut) > maxUnsyncedTopics || slices.Contains(u.Cut, topic)
}

// lossEvidence holds a log directory's evidence of lost records.
type lossEvidence struct {
	previous unsyncedList // the list found at startup; BrokerEpoch is -1 if there was none

	mu      sync.Mutex       // leaf lock, held while the files are written
	current unsyncedList     // of this run; BrokerEpoch is -1 until the losses are reported
	passed  unsyncedList     // what the next run gets until then: previous, with the notes of this run
	onDisk  bool             // unsyncedFile may exist
	givenUp []TopicPartition // partitions whose -delete directories still exist
	// journalLost is set while journalLostFile may exist.
	journalLost bool
}

// readEvidence reads what the previous run wrote. A list that cannot be used counts as absent.
func (d *logDir) readEvidence() {
	_, err := d.FS.Stat(filepath.Join(d.Path, journalLostFile))
	d.losses.journalLost = !vfs.IsNotExist(err)
	b, err := vfs.ReadFile(d.FS, filepath.Join(d.Path, unsyncedFile), maxUnsyncedBytes)
	d.losses.onDisk = !vfs.IsNotExist(err)
	list := noList
	if err != nil || json.Unmarshal(b, &list) != nil || list.Version != min(len(list.Cut), 1) {
		list = noList
	}
	d.losses.previous, d.losses.passed = list, list
	if !d.markedClean {
		d.previousEpoch = list.CleanEpoch
	}
}

// noteCleanShutdown is called before startup removes the clean shutdown marker.
func (d *logDir) noteCleanShutdown() error {
	d.losses.mu.Lock()
	defer d.losses.mu.Unlock()
	return d.passCleanEpochLocked(d.provenEpoch())
}

func (d *logDir) passCleanEpochLocked(epoch int64) error {
	e := &d.losses
	if e.passed.CleanEpoch == epoch {
		return nil
	}
	e.passed.CleanEpoch = epoch
	return d.writeUnsyncedLocked(e.passed)
}

// shutdownEpoch returns the broker epoch for the clean shutdown marker of this run.
func (d *logDir) shutdownEpoch() int64 {
	e := &d.losses
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.current.BrokerEpoch < 0 {
		return e.passed.CleanEpoch
	}
	return e.current.BrokerEpoch
}

// NoteFlushPolicy is called before a log of the directory gets cfg. A topic that is not synced stays on
// the list for the rest of the run.
func (d *logDir) NoteFlushPolicy(topic string, cfg *LogConfig) {
	if cfg.FlushMessages == 1 || d.Offline() != nil {
		return
	}
	e := &d.losses
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.current.Topics) > maxUnsyncedTopics || slices.Contains(e.current.Topics, topic) {
		return
	}
	if e.current.Topics = append(e.current.Topics, topic); e.current.BrokerEpoch >= 0 {
		d.requireEvidence(d.writeUnsyncedLocked(e.current))
	} else {
		d.requireEvidence(d.passCleanEpochLocked(-1)) // from now on, a crash may lose records
	}
}

// requireEvidence takes the directory offline if unsyncedFile could not be changed.
func (d *logDir) requireEvidence(err error) {
	if err != nil {
		_ = d.Fail(fmt.Errorf("change of %s: %w", unsyncedFile, err)) // appends get the error
	}
}

// writeUnsyncedLocked writes a list. It removes the file instead if the list proves nothing, is too long, or
// finds no room.
func (d *logDir) writeUnsyncedLocked(list unsyncedList) error {
	if max(list.BrokerEpoch, list.CleanEpoch) >= 0 && len(list.Topics) <= maxUnsyncedTopics {
		d.losses.onDisk = true
		b, _ := json.Marshal(list) // cannot fail: only numbers and strings
		err := vfs.ReplaceFileDurably(d.FS, d.Path, filepath.Join(d.Path, unsyncedFile), b)
		if err == nil || disk.IsFailure(err) {
			return err
		}
	}
	return d.removeUnsyncedLocked()
}

func (d *logDir) removeUnsyncedLocked() error {
	if !d.losses.onDisk {
		return nil
	}
	if err := d.FS.Remove(filepath.Join(d.Path, unsyncedFile)); err != nil && !vfs.IsNotExist(err) {
		return err
	}
	if err := d.FS.SyncDir(d.Path); err != nil {
		return err
	}
	d.losses.onDisk = false
	return nil
}

// noteJournalLost replaces the evidence that the logs are complete with its opposite. It is called during startup.
func (d *logDir) noteJournalLost() error {
	d.losses.mu.Lock()
	defer d.losses.mu.Unlock()
	d.losses.journalLost = true
	if err := vfs.ReplaceFileDurably(d.FS, d.Path, filepath.Join(d.Path, journalLostFile), nil); err != nil {
		return err
	}
	if d.markedClean { // the marker is evidence too
		if err := d.FS.Remove(filepath.Join(d.Path, ondisk.CleanShutdownFile)); err != nil {
			return err
		}
	}
	d.markedClean, d.unclean, d.previousEpoch = false, true, -1
	d.losses.previous, d.losses.passed, d.losses.onDisk = noList, noList, true
	return d.removeUnsyncedLocked()
}

// NoteCut implements partlog.Owner. Once the losses are reported, a truncation needs no evidence, because the controller
// compares the logs, or MayHaveLostRecords has recovered those that matter.
func (d *logDir) NoteCut(topic string) error {
	e := &d.losses
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.current.BrokerEpoch >= 0 || e.passed.hasCut(topic) {
		return nil
	}
	list := e.passed
	list.Version, list.Cut = 1, append(slices.Clip(list.Cut), topic)
	if err := d.writeUnsyncedLocked(list); err != nil {
		return err
	}
	e.passed = list
	return nil
}

// lossesReported discards the evidence of earlier runs and starts recording this run's. Until then the
// file has an older broker epoch, so the controller does not trust it.
func (d *logDir) lossesReported() {
	e := &d.losses
	e.mu.Lock()
	defer e.mu.Unlock()
	epoch := d.m.brokerEpoch.Load()
	if epoch == e.current.BrokerEpoch || d.Offline() != nil {
		return
	}
	d.m.env.LogBackgroundError(d.retireGivenUpLocked()) // on a full disk, the next startup reports them again
	if e.journalLost {
		d.m.env.LogBackgroundError(errors.Join(d.FS.Remove(filepath.Join(d.Path, journalLostFile)), d.FS.SyncDir(d.Path)))
	}
	e.givenUp, e.journalLost, e.current.BrokerEpoch = nil, false, epoch
	d.requireEvidence(d.writeUnsyncedLocked(e.current))
}

// retireGivenUpLocked durably renames the operator's -delete directories as deleted logs are renamed.
func (d *logDir) retireGivenUpLocked() error {
	for _, tp := range d.losses.givenUp {
		path := filepath.Join(d.Path, ondisk.RetiredDirName(tp, d.m.cfg.newUUID(), ondisk.DeleteDirSuffix))
		err := d.FS.Rename(filepath.Join(d.Path, tp.String()+ondisk.DeleteDirSuffix), path)
		if err == nil {
			err = d.FS.SyncDir(d.Path)
			d.Remove(0, path)
		}
		if err != nil && !vfs.IsNotExist(err) {
			return d.WriteFailed(fmt.Errorf("rename %s%s: %w", tp, ondisk.DeleteDirSuffix, err))
		}
	}
	return nil
}

// givenUpLogs lists the logs that the operator has marked as lost and that are not reported yet.
func (d *logDir) givenUpLogs() []TopicPartition {
	d.losses.mu.Lock()
	defer d.losses.mu.Unlock()
	return d.losses.givenUp
}

// TrackedBrokerEpoch returns the broker epoch for which all directories recorded their unsynced
// topics, or -1 if there is none. MayHaveLostRecords detects all losses only if this is the broker's last
// epoch.
func (m *LogManager) TrackedBrokerEpoch() int64 {
	epoch := m.partitionDirs()[0].losses.previous.BrokerEpoch
	for _, d := range m.partitionDirs() {
		if d.losses.previous.BrokerEpoch != epoch {
			return -1
		}
	}
	return epoch
}

// CrashedUnsynced reports whether the last run that registered has crashed, and may have acknowledged records without syncing them.
func (m *LogManager) CrashedUnsynced() bool {
	return slices.ContainsFunc(m.partitionDirs(), func(d *logDir) bool {
		return d.previousEpoch < 0 && (d.losses.previous.BrokerEpoch < 0 || len(d.losses.previous.Topics) > 0)
	})
}

// GivenUp reports whether the operator has marked a log as lost by creating a directory named
// <topic>-<partition>-delete.
func (m *LogManager) GivenUp(tp TopicPartition) bool {
	return slices.ContainsFunc(m.dirs, func(d *logDir) bool { return slices.Contains(d.givenUpLogs(), tp) })
}

// LostWithJournal reports whether the operator has given up the commit journal of a log's directory, and so its newest records.
func (m *LogManager) LostWithJournal(tp TopicPartition) bool {
	l, found := m.Log(tp)
	if !found {
		return false
	}
	e := &dirOf(l).losses
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.journalLost
}

// MissingOrUnsynced reports whether a log is missing, cannot be opened, or was unsynced when the broker crashed. It does not
// recover the log. Call it before the log is created or reopened.
func (m *LogManager) MissingOrUnsynced(tp TopicPartition) bool {
	l, found := m.Log(tp)
	if !found || l.Err() != nil {
		return true
	}
	if _, ok := l.TopicID(); !ok { // its files may have been deleted
		return true
	}
	list := &dirOf(l).losses.previous
	return list.BrokerEpoch != dirOf(l).previousEpoch && slices.Contains(list.Topics, tp.Topic)
}

// MayHaveLostRecords reports whether a log may have lost records that it had before this startup: it is
// MissingOrUnsynced, or recovery truncated it. It recovers the log if needed, so it may block on disk I/O.
func (m *LogManager) MayHaveLostRecords(tp TopicPartition) bool {
	l, found := m.Log(tp)
	if !found || m.MissingOrUnsynced(tp) || dirOf(l).losses.previous.hasCut(tp.Topic) {
		return true
	}
	view := partlog.ViewOf(l)
	if view.NeedsRecovery() && view.AwaitLoaded() != nil {
		return true
	}
	return view.KnownTailCut()
}
