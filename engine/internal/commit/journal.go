package commit

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kserver/diskpolicy"
	"kserver/engine/internal/disk"
	"kserver/engine/journal"
	"kserver/engine/vfs"
	"kserver/internal/planted"
)

// commitJournal is a log directory's write-ahead log, used for commit rounds with many dirty files or
// few bytes. Such a round appends the new bytes of all files as one frame and syncs only the journal.
// The keeper syncs the segments later, for many rounds at once, and after a crash the journal is
// replayed into them. So an acknowledgement needs one sync regardless of the
// number of partitions, and new partitions and segments need no directory sync first.
//
// The journal is a set of preallocated files of equal size, so that a sync writes only data and no
// file system metadata. A file is reused once all its frames are below the tail in the anchor. The files
// are created only after enough rounds would have benefited (Config.JournalAfter). A clean shutdown
// removes them, which leaves a plain Kafka log directory.
//
// States: absent -> ready -> broken (retire; rounds sync their segments) -> absent (dropJournal).
//
// Rounds append frames. The keeper creates files, syncs segments and moves the tail. mu guards the fields that both use.
type commitJournal struct {
	d         *disk.Dir
	cfg       *Config
	device    *diskpolicy.Sampler // of the frames
	onBroken  func()
	maxFiles  int
	fileBytes int64

	// ready is set while the files exist. Only dropJournal clears it, while no other round runs.
	ready  atomic.Bool
	broken atomic.Bool
	// failed is set when the journal's own device has failed. There is then no journal until the next startup.
	failed atomic.Bool

	mu       sync.Mutex     // leaf lock
	store    *journal.Store // used with keeper.work held
	files    []*journalFile
	current  int      // index of the file being written
	missing  int      // syncs that a journal would have saved since the last attempt to create one
	mayGrow  bool     // the last attempt to create a file has not failed, or it is time for another
	last     uint64   // the newest frame that has a place
	seq      uint64   // the newest frame up to which all are durable
	synced   uint64   // the newest frame up to which the segments are synced
	tail     uint64   // the oldest frame that is needed, as the anchor has it
	unsynced []*State // logs with journaled bytes that the flush in progress will not sync
	flush    *journalFlush
	flushed  int // logs in the last flush

	anchoredSeq uint64
	anchoredAt  time.Time

	openSegments atomic.Int64 // segments whose files stay open until the flush

	rounds, bytes, refused, bypassed, flushes atomic.Uint64
}

// journalFile is one preallocated file.
type journalFile struct {
	f      vfs.File
	used   int64  // bytes written since the file was last reused
	newest uint64 // the newest frame in the file; 0 if none
	stale  bool   // it must be wiped before it is reused; see Renew
}

const (
	// maxJournalFrame limits the size of a frame, which is built in memory. A larger round writes several.
	maxJournalFrame = 4 << 20
	// journalFileBytes is the size of a file if the journal's limit allows. It is small, so that the first file is soon ready.
	journalFileBytes = 8 << 20
	// MinJournalFiles is the number of files up to which any journal may grow.
	MinJournalFiles = 8
)

func newCommitJournal(d *disk.Dir, cfg *Config, onBroken func()) *commitJournal {
	limit := cfg.JournalBytes
	n := min(max(MinJournalFiles, limit/journalFileBytes), journal.MaxFiles)
	j := &commitJournal{d: d, cfg: cfg, onBroken: onBroken, fileBytes: limit / n / journal.BlockBytes * journal.BlockBytes, tail: 1}
	j.maxFiles = cmp.Or(cfg.JournalFiles, int(n))
	j.device = cfg.Device
	if j.onOtherDevice() {
		j.device = diskpolicy.NewJournalSampler(d.Clock.Now)
	}
	return j
}

// enabled reports whether there may be a journal.
func (j *commitJournal) enabled() bool {
	return j.cfg.JournalBytes >= MinJournalBytes && !j.failed.Load()
}

// onOtherDevice reports whether the frames are on another device.
func (j *commitJournal) onOtherDevice() bool { return j.cfg.JournalDir != "" }

func (j *commitJournal) maxFrame() int64 { return min(maxJournalFrame, j.fileBytes) }

func (j *commitJournal) policy() diskpolicy.Policy { return j.device.Policy() }

// reusable reports whether a file may be overwritten. The newest durable frame always stays, to prove that the journal is
// not an old copy. mu is held.
func (j *commitJournal) reusable(file *journalFile) bool {
	return file != j.files[j.current] && (file.newest == 0 || file.newest < min(j.tail, j.seq))
}

// room returns the bytes that can be written before the next flush ends. mu is held.
func (j *commitJournal) room() int64 {
	room := j.fileBytes - j.files[j.current].used
	for _, file := range j.files {
		if j.reusable(file) {
			room += j.fileBytes
		}
	}
	return room
}

// reserve gives a frame its number, and a place in the current file or at the start of another. ok is false if
// there is none. The caller must write the frame, and then call confirm or giveUp.
func (j *commitJournal) reserve(frame *journal.Frame) (f vfs.File, position int64, ok bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.files[j.current].used+frame.Size() > j.fileBytes {
		next := slices.IndexFunc(j.files, func(f *journalFile) bool { return j.reusable(f) && !f.stale })
		if next < 0 {
			return nil, 0, false
		}
		j.current, j.files[next].used = next, 0
	}
	frame.Id, frame.Seq, frame.Tail = j.store.ID, j.last+1, j.tail
	if !planted.Is(planted.OverlapsUntold) {
		frame.Overlaps = uint32(j.last - j.seq)
	}
	file := j.files[j.current]
	position = file.used
	j.last, file.newest, file.used = frame.Seq, frame.Seq, position+frame.Size()
	return file.f, position, true
}

// confirm notes that a frame is durable, as all earlier ones are.
func (j *commitJournal) confirm(frame *journal.Frame) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.seq = frame.Seq
	j.rounds.Add(1)
	j.bytes.Add(uint64(frame.Size()))
}

// giveUp handles a failed write of the journal, and returns false if the log directory must go offline. It need not if the
// disk is full, which is possible on copy-on-write file systems, or if the write went to another device. The segments have all
// records in the page cache, so the next round syncs them and drops the journal.
func (j *commitJournal) giveUp(err error, otherDevice bool) bool {
	switch {
	case vfs.IsExhausted(err):
	case !otherDevice:
		return false
	case !j.failed.Swap(true):
		j.d.Logger.Error("the device of the commit journal has failed: commits sync their segments until the broker restarts",
			"dir", j.d.Path, "log.journal.dir", j.cfg.JournalDir, "err", err)
	}
	j.retire()
	return true
}

// retire makes the next round drop the journal, if there is one.
func (j *commitJournal) retire() {
	if j.ready.Load() {
		j.broken.Store(true)
		j.onBroken()
	}
}

// mayHold reports whether a replay could find entries of the log, including those of a round in progress.
func (j *commitJournal) mayHold(l *State) bool {
	l.mu.Lock()
	newest, inRound := uint64(0), l.newest != nil
	if l.journalOnly != nil {
		newest = l.journalOnly.newest
	}
	l.mu.Unlock()
	j.mu.Lock()
	defer j.mu.Unlock()
	return inRound || newest >= j.tail || j.broken.Load() // a frame that was given up may be on the disk
}

// noteUnsynced adds the log to the next flush.
func (j *commitJournal) noteUnsynced(l *State) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.unsynced = append(j.unsynced, l)
}

// closeFiles closes the files, and forgets their frames. Unless they are removed, the next startup replays them.
func (j *commitJournal) closeFiles() {
	j.mu.Lock()
	files, store := j.files, j.store
	j.files, j.store, j.current, j.missing = nil, nil, 0, 0
	j.mu.Unlock()
	for _, file := range files {
		_ = file.f.Close() // all writes were synchronous
	}
	if store != nil {
		store.Close()
	}
}

// JournalStats holds the counters of a log directory's commit journal.
type JournalStats struct {
	Rounds uint64 // frames written
	Bytes  uint64 // bytes written, including frame headers and padding
	// Refused counts the times that the journal could not take records. Their segments were synced instead.
	Refused uint64
	// Bypassed counts the commits that suited the journal, and were synced directly to save the device's bandwidth.
	Bypassed uint64
	Flushes  uint64 // times that the journaled segments were synced
	Size     int64  // bytes of its files
	Failed   bool   // its own device has failed
}

func (j *commitJournal) stats() JournalStats {
	j.mu.Lock()
	defer j.mu.Unlock()
	return JournalStats{
		Rounds: j.rounds.Load(), Bytes: j.bytes.Load(), Refused: j.refused.Load(), Bypassed: j.bypassed.Load(),
		Flushes: j.flushes.Load(), Size: int64(len(j.files)) * j.fileBytes, Failed: j.failed.Load(),
	}
}
