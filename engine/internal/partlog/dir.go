package partlog

import (
	"slices"
	"sync/atomic"
	"time"

	"kserver/diskpolicy"
	"kserver/engine/internal/background"
	"kserver/engine/internal/commit"
	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
)

// Dir is a log directory as its logs use it: the disk, the committer, the checkpoints and the recovery.
type Dir struct {
	*disk.Dir
	Owner Owner
	// Committer must be set before the directory gets a log.
	Committer   *commit.Committer
	Device      *diskpolicy.Sampler
	Checkpoints *ondisk.Checkpoints
	Recoverer   *Recoverer

	// No directory waits for another. Upkeep runs checkpoints and other syncs, which take long on a busy disk. Deletions runs
	// retention, which must go on meanwhile.
	Upkeep, Deletions *background.Janitor

	// RenewJournal schedules a renewal of the commit journal; see journalRenewal.
	RenewJournal func()

	env             *Env
	queueLogStarts  func()
	freeDescriptors func()       // see Env.FreeDescriptors
	truncatedFiles  atomic.Int64 // counts the files with truncatedSuffix
}

// Owner decides which logs a directory has, and keeps the directory's own files. This is all that a log needs from above.
type Owner interface {
	// Logs lists the logs of the directory, in no order.
	Logs() []*Log
	// Current returns the log that has a name, in any directory, or nil.
	Current(tp TopicPartition) *Log
	// CheckNameFree fails while the files at the path of a new log may be those of a deleted log.
	CheckNameFree(l *Log) error
	// ClaimName is called before the directory of a new log is created. An error prevents that.
	ClaimName(l *Log) error
	// NoteFlushPolicy is called before a log gets cfg.
	NoteFlushPolicy(topic string, cfg *LogConfig)
	// NoteCut is called before recovery truncates a log. An error prevents that.
	NoteCut(topic string) error
	// Appended is called after each append of n bytes, with appendMu held. It must not block.
	Appended(n int, nowMs int64)
}

// NewDir returns a directory without touching it.
func NewDir(env *Env, path string, owner Owner) *Dir {
	d := &Dir{env: env, Owner: owner, Checkpoints: ondisk.NewCheckpoints(env.FS, path)}
	d.Dir = disk.New(&env.Env, path, func() { d.Committer.Wake() })
	d.Upkeep, d.Deletions = background.NewJanitor(d.Runner, d.Clock), background.NewJanitor(d.Runner, d.Clock)
	d.queueLogStarts = d.Upkeep.Coalesce(0, func() { env.LogBackgroundError(d.writeRaisedStarts()) })
	d.RenewJournal = d.journalRenewal()
	d.freeDescriptors = d.Upkeep.Coalesce(crowdedDelay, func() {
		env.LogBackgroundError(d.syncRelaxed(true, d.relaxedLogs()...))
		env.Pool.Trim()
	})
	d.Recoverer = &Recoverer{d: d, pass: d.Runner.NewGroup()}
	return d
}

// Has reports whether a log that the owner lists has its files in this directory. l may be nil.
func (d *Dir) Has(l *Log) bool { return l != nil && l.dir() == d && l.dirState() != DirPending }

// SortLogs sorts logs by name in place, so that work on all logs runs in a deterministic order.
func SortLogs(logs []*Log) []*Log {
	slices.SortFunc(logs, func(a, b *Log) int { return a.tp.Compare(b.tp) })
	return logs
}

// renewalInterval is the least time between two renewals of a journal. Each writes all its files once.
const renewalInterval = time.Hour

// journalRenewal returns a function that schedules a renewal of the directory's journal. Erased records stay in its files until they
// are overwritten, which on a quiet node is never.
func (d *Dir) journalRenewal() (schedule func()) {
	var next time.Time // of the last renewal, or of the one that is scheduled
	return d.Upkeep.Coalesce(0, func() {
		if now := d.Clock.Now(); !next.After(now) {
			wait := max(0, next.Add(renewalInterval).Sub(now))
			next = now.Add(wait)
			d.Upkeep.After(wait, d.Committer.Renew)
		}
	})
}
