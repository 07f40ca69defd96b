package partlog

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
		l.dir().Recoverer.recovered.Add(1)
	}
}

// accessState says whether a log may be changed. It is guarded by appendMu.
//
//	open <--Quiesce, resume--> quiesced
//	open, quiesced --BeginClose--> closed
//	open, quiesced --BeginRetiring--> retiring --RenameDir--> deleted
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

// DirState says whether a log has a directory. It is set within disk.Dir.Change, and is read without a lock.
//
//	pending --MakeDir--> present
//	pending --BeginRetiring--> absent
type DirState int32

const (
	DirPresent DirState = iota
	DirPending          // not created yet, which a full or hung disk can delay
	DirAbsent           // gone, unusable or never created
)

var dirTransitions = [][]DirState{DirPresent: nil, DirPending: {DirPresent, DirAbsent}, DirAbsent: nil}

func (l *Log) dirState() DirState { return DirState(l.directory.Load()) }

// setDirState is called within disk.Dir.Change.
func (l *Log) setDirState(to DirState) {
	checkTransition(l, dirTransitions, DirState(l.directory.Swap(int32(to))), to)
}

func checkTransition[S ~int8 | ~int32](l *Log, allowed [][]S, from, to S) {
	if !slices.Contains(allowed[from], to) {
		panic(fmt.Sprintf("engine: %s: %T cannot change from %d to %d", l.tp, from, from, to))
	}
}

// Source says where a log comes from, which determines its first states.
type Source int8

const (
	FoundClean   Source = iota // its files are as a clean shutdown leaves them
	FoundUnclean               // its files need recovery
	Created                    // new; the caller then creates its directory
	Placeholder                // stands for a directory that is gone or unusable; the caller then fails it
)

// NewLog returns the Log of a partition in this directory. It reads nothing. topicID is nil if it is to be read from the directory.
func (d *Dir) NewLog(tp TopicPartition, topicID *[16]byte, cfg LogConfig, source Source) *Log {
	l := &Log{tp: tp, env: d.env, path: filepath.Join(d.Path, tp.String()), unstable: noUnstableTxns}
	l.home.Store(d)
	l.cfg.Store(d.env.shareConfig(cfg))
	l.topicID.Store(topicID)
	l.topicIDRead.Store(topicID != nil)
	l.commits.Init(committedLog{l}, d.Committer)
	switch source {
	case FoundUnclean:
		l.loading.Store(int32(unrecovered))
	case Created:
		l.directory.Store(int32(DirPending))
	case Placeholder:
		l.directory.Store(int32(DirAbsent))
	}
	return l
}
