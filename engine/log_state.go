package engine

import (
	"fmt"
	"path/filepath"
	"slices"
)

// A Log has three independent states. Each has one setter, which panics on a transition that is not listed
// here. A log in any state may also fail for good; see Log.fail.

// loadState says whether a log's files have been read. It changes under filesMu, and is read without a lock.
//
//	unrecovered --checkpointRecovered--> unloaded --load--> loaded
//	     +--------------------load----------------------------^
//
// A log whose load has failed keeps its state, so that a shutdown with an unrecovered log is never marked clean.
type loadState int32

const (
	unloaded    loadState = iota // its files are as a clean shutdown leaves them
	unrecovered                  // its files must be validated from the recovery point on
	loaded
)

var loadTransitions = [][]loadState{unloaded: {loaded}, unrecovered: {unloaded, loaded}, loaded: nil}

func (l *Log) loadState() loadState { return loadState(l.loading.Load()) }

func (l *Log) isLoaded() bool { return l.loadState() == loaded }

// setLoadState is called with filesMu held.
func (l *Log) setLoadState(to loadState) {
	from := loadState(l.loading.Swap(int32(to)))
	checkTransition(l, loadTransitions, from, to)
	if from == unrecovered {
		l.dir().recovered.Add(1)
	}
}

// accessState says whether a log may be changed. It is guarded by appendMu.
//
//	open <--quiesce, resume--> quiesced
//	open, quiesced --LogManager.Close--> closed
//	open, quiesced --beginRetiring--> retiring --renameDir--> deleted
type accessState int8

const (
	accessOpen     accessState = iota
	accessQuiesced             // a repair is about to replace it
	accessClosed
	accessRetiring // it is leaving the commit journal
	accessDeleted  // its directory is being renamed, or has been
)

var accessTransitions = [][]accessState{
	accessOpen:     {accessQuiesced, accessClosed, accessRetiring},
	accessQuiesced: {accessOpen, accessClosed, accessRetiring},
	accessClosed:   {accessClosed},
	accessRetiring: {accessDeleted},
	accessDeleted:  {accessDeleted},
}

// setAccess is called with appendMu held.
func (l *Log) setAccess(to accessState) {
	checkTransition(l, accessTransitions, l.access, to)
	l.access = to
}

// dirState says whether a log has a directory. It is set within disk.Dir.Change, and is read without a lock.
//
//	pending --makeDir--> present
//	pending --beginRetiring--> absent
type dirState int32

const (
	dirPresent dirState = iota
	dirPending          // not created yet, which a full or hung disk can delay
	dirAbsent           // gone, unusable or never created
)

var dirTransitions = [][]dirState{dirPresent: nil, dirPending: {dirPresent, dirAbsent}, dirAbsent: nil}

func (l *Log) dirState() dirState { return dirState(l.directory.Load()) }

// setDirState is called within disk.Dir.Change.
func (l *Log) setDirState(to dirState) {
	checkTransition(l, dirTransitions, dirState(l.directory.Swap(int32(to))), to)
}

func checkTransition[S ~int8 | ~int32](l *Log, allowed [][]S, from, to S) {
	if !slices.Contains(allowed[from], to) {
		panic(fmt.Sprintf("engine: %s: %T cannot change from %d to %d", l.tp, from, from, to))
	}
}

// logOrigin says where a log comes from, which determines its first states.
type logOrigin int8

const (
	originFound       logOrigin = iota // listed at startup
	originCreated                      // new; the caller then creates its directory
	originPlaceholder                  // stands for a directory that is gone or unusable; the caller then fails it
	originBroughtBack                  // its directory has just got the partition's name
)

// admit makes the Log of a partition in this directory, and registers it with the manager. It reads nothing.
// topicID is nil if it is to be read from the directory. createMu is held, or the manager is being opened.
func (d *logDir) admit(tp TopicPartition, topicID *[16]byte, cfg LogConfig, origin logOrigin) *Log {
	l := &Log{tp: tp, m: d.m, path: filepath.Join(d.Path, tp.String()), unstable: noUnstableTxns}
	l.home.Store(d)
	l.cfg.Store(d.m.shareConfig(cfg))
	l.topicID.Store(topicID)
	l.topicIDRead.Store(topicID != nil)
	l.commits.Init(committedLog{l}, d.committer)
	switch {
	case origin == originCreated:
		l.directory.Store(int32(dirPending))
	case origin == originPlaceholder:
		l.directory.Store(int32(dirAbsent))
	case origin == originBroughtBack, d.unclean:
		l.loading.Store(int32(unrecovered))
	}
	d.m.mu.Lock()
	d.m.logs[tp] = l
	d.m.mu.Unlock()
	if origin == originBroughtBack {
		d.allRecovered.Store(false)
	}
	return l
}
