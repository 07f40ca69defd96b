package commit

import (
	"kserver/diskpolicy"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/place"
	"kserver/engine/journal"
)

// Config configures a Committer. No field has a default.
type Config struct {
	// Device watches the directory's device.
	Device *diskpolicy.Sampler
	// EventLoops lets event loops do rounds. They use the files' descriptors, and not their methods.
	EventLoops bool
	// SyncThreads is how many files the committer syncs at a time.
	SyncThreads int
	// Threads returns how many goroutines share a round with so many appends.
	Threads func(appends int) int
	// AlwaysOverlap lets rounds overlap as on the slowest device, whatever the latency of this one is.
	AlwaysOverlap bool
	// MixRounds, if not nil, replaces the budget in tests: it says how many of a round's commits leave the journal.
	MixRounds func(commits int) int
	// OnFailed is called once, without a lock, when the directory is offline and no round runs.
	OnFailed func(error)

	// JournalBytes limits the size of the journal. Below MinJournalBytes there is none.
	JournalBytes int64
	// JournalFiles, if positive, limits it to fewer files than JournalBytes allows.
	JournalFiles int
	// JournalAfter is how many syncs a journal must have been able to save before one is created.
	JournalAfter int
	// Crowded reports whether a journal that keeps so many segments open must be flushed.
	Crowded func(segments int) bool
	// JournalDir is the directory on another device that holds the frames, or "".
	JournalDir string
	// JournalLocation and NewID are called for each new journal.
	JournalLocation func() journal.Location
	NewID           func() [16]byte
}

// MinJournalBytes is the size of the smallest journal.
const MinJournalBytes = 128 << 10

// Owner is the log of a State. Its methods are called with no lock of the log held.
type Owner interface {
	TopicPartition() ondisk.TopicPartition
	TopicID() (id [16]byte, ok bool)
	// Freeze waits for a change of the log that is in progress, and keeps others out until Thaw. No I/O happens in between.
	// On a loop, it returns place.ErrWouldBlock if that change may wait for the disk.
	Freeze(here place.Place) (Frozen, error)
	Thaw()
	// Committed signals that State.End may have risen.
	Committed()
	// NeedsOwnDevice reports whether the log must stay out of a journal on another device.
	NeedsOwnDevice() bool
}

// Frozen describes a log between two changes.
type Frozen struct {
	End     int64  // the log end offset
	Dir     string // the partition's directory
	Deleted bool
}
