package pagecache

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kserver/diskpolicy"
)

const mib = 1 << 20

func TestColdRangeIsReadOffTheCaller(t *testing.T) {
	bubble(t, Config{}, func(r *rig) {
		f := r.newFile(100)
		began, woken := time.Now(), 0
		rg := Range{File: f, ID: f.id, FD: int(f.id), Off: 10*mib + 100, N: mib, Size: f.size}
		if r.Ready(rg, func() { woken++ }) {
			t.Fatal("ready although nothing is cached")
		}
		if took := time.Since(began); took != 0 {
			t.Errorf("the caller waited %v", took)
		}
		r.settle()
		if woken != 1 {
			t.Errorf("woken %d times", woken)
		}
		if n, _ := r.disk.loadCounts(f.id); n != 5 { // an unaligned MiB
			t.Errorf("%d pieces were read for a first range", n)
		}
		if !r.Ready(rg, func() { t.Error("woken although ready") }) {
			t.Error("not ready after it was read")
		}
		if f.held() != 0 {
			t.Errorf("%d pins left", f.held())
		}
		if s := r.Stats(); s.Warmed != 1 || s.Resident != 1 || s.WarmedBytes != 5*pieceBytes || s.AheadBytes != 0 {
			t.Errorf("%+v", s)
		}
	})
}

// A sequential reader gets readahead, and waits only until the readahead has ramped up.
func TestReaderIsReadAheadOf(t *testing.T) {
	bubble(t, Config{}, func(r *rig) {
		rd := r.reader(r.newFile(100))
		rd.through(rd.f.size, 500*time.Microsecond) // the disk takes 400 us per MiB
		if rd.waits > 6 {
			t.Errorf("waited %d times in 100 MiB", rd.waits)
		}
		if n, again := r.disk.loadCounts(rd.f.id); n != 400 || again != 0 {
			t.Errorf("%d of 400 pieces were read, %d again", n, again)
		}
	})
}

// A single reader gets the full throughput of the disk.
func TestReaderKeepsTheDiskBusy(t *testing.T) {
	bubble(t, Config{}, func(r *rig) {
		began := time.Now()
		rd := r.reader(r.newFile(200))
		rd.through(rd.f.size, 100*time.Microsecond)
		if took, least := time.Since(began), 800*pieceTime; took > least*11/10 {
			t.Errorf("took %v, the disk alone %v", took, least)
		}
	})
}

func TestWhatIsPassedIsDropped(t *testing.T) {
	bubble(t, Config{}, func(r *rig) {
		f := r.newFile(100)
		here := pieceKey{f.id, 40} // already cached
		r.disk.cached[here] = true
		rd := r.reader(f)
		rd.through(f.size, time.Millisecond)
		r.settle()
		if n := r.disk.count(f.id); n > passedLag+passedDistance/pieceBytes+dropAtOnce+1 {
			t.Errorf("%d pieces are still cached", n)
		}
		if r.disk.dropped[here] != 0 || !r.disk.cached[here] {
			t.Error("a piece was dropped that the reader had not brought in")
		}
		if s := r.Stats(); s.DroppedBytes < 80*mib {
			t.Errorf("%+v", s)
		}
		if f.held() != 0 {
			t.Errorf("%d pins left", f.held())
		}
	})
}

// Two catch-up readers leave nothing of a file in the cache. A file that is read repeatedly stays
// cached until it has been idle for a while.
func TestFileThatIsReadOverAndOverStays(t *testing.T) {
	bubble(t, Config{}, func(r *rig) {
		f := r.newFile(100)
		pass := func() (loaded uint64, cached int) {
			before := r.Stats().WarmedBytes
			r.reader(f).through(f.size, time.Millisecond)
			r.settle()
			return r.Stats().WarmedBytes - before, r.disk.count(f.id)
		}
		const few = passedLag + passedDistance/pieceBytes + dropAtOnce + 1
		for i := range 2 {
			if _, cached := pass(); cached > few {
				t.Errorf("%d pieces are cached after pass %d", cached, i+1)
			}
		}
		pass()
		pass()
		if loaded, cached := pass(); loaded != 0 || cached != 400 {
			t.Errorf("the fifth pass read %d bytes from the disk, and left %d of 400 pieces", loaded, cached)
		}

		time.Sleep(streamKept)
		r.reader(r.newFile(1)).ask(mib)
		clear(r.disk.cached)
		if _, cached := pass(); cached > few {
			t.Errorf("%d pieces are cached after one pass, a minute later", cached)
		}
	})
}

// A reader that reaches the tail drops no pages there, and none from then on.
func TestReaderAtTheTailStopsDropping(t *testing.T) {
	bubble(t, Config{}, func(r *rig) {
		f := r.newFile(100)
		rd := r.reader(f)
		tail := int64(60 * mib)
		rd.tail = func(off int64) bool { return off >= tail }
		rd.through(f.size, time.Millisecond)
		before := r.Stats().DroppedBytes
		other := r.reader(r.newFile(100)) // its reads let the device drop pages
		other.through(other.f.size, time.Millisecond)
		r.settle()
		for k, n := range r.disk.dropped {
			if k.file == f.id && n > 0 && k.offset() >= tail {
				t.Errorf("piece %d of the tail was dropped", k.index)
			}
		}
		if before < 40*mib {
			t.Errorf("only %d bytes were dropped before the tail", before)
		}
		if n := r.disk.count(f.id); n != 160 {
			t.Errorf("%d pieces are cached, the tail has 160", n)
		}
	})
}

// A reader that follows another one finds the pieces cached, and only the last reader drops them.
func TestReadersNearEachOtherShare(t *testing.T) {
	bubble(t, Config{}, func(r *rig) {
		f := r.newFile(200)
		first, second := r.reader(f), r.reader(f)
		first.through(20*mib, time.Millisecond)
		var wg sync.WaitGroup
		for _, rd := range []*reader{first, second} {
			wg.Go(func() { rd.through(f.size, time.Millisecond) })
		}
		wg.Wait()
		r.settle()
		// The first reader had dropped 8 MiB before the second started.
		if n, again := r.disk.loadCounts(f.id); n != 800 || again > 80 {
			t.Errorf("%d of 800 pieces were read, %d again", n, again)
		}
		if n := r.disk.count(f.id); n > passedLag+passedDistance/pieceBytes+dropAtOnce+1 {
			t.Errorf("%d pieces are still cached when both have passed", n)
		}
		if s := r.Stats(); s.Readers != 2 {
			t.Errorf("%d readers", s.Readers)
		}
	})
}

// Two readers of the same range wait for the same disk reads.
func TestSameRangeIsReadOnce(t *testing.T) {
	bubble(t, Config{}, func(r *rig) {
		f := r.newFile(10)
		var wg sync.WaitGroup
		for range 50 {
			wg.Go(func() { r.reader(f).ask(mib) })
		}
		wg.Wait()
		if n, again := r.disk.loadCounts(f.id); again != 0 {
			t.Errorf("%d pieces were read, %d again", n, again)
		}
		if s := r.Stats(); s.Readers != 1 {
			t.Errorf("%d readers at one place", s.Readers)
		}
	})
}

// Readers that stop with unused readahead do not slow down an active reader.
func TestSlowReadersPinNothing(t *testing.T) {
	bubble(t, Config{ReadAheadBytes: 16 * mib}, func(r *rig) {
		for range 100 {
			slow := r.reader(r.newFile(100))
			slow.through(4*mib, 0)
		}
		time.Sleep(2 * readingNow)
		r.settle()
		if s := r.Stats(); s.InFlightBytes != 0 || s.Queued != 0 {
			t.Errorf("budget held by readers that ask for nothing: %+v", s)
		}
		began := time.Now()
		rd := r.reader(r.newFile(100))
		rd.through(rd.f.size, 100*time.Microsecond)
		if took, least := time.Since(began), 400*pieceTime; took > least*11/10 {
			t.Errorf("took %v beside readers that have stopped, the disk alone %v", took, least)
		}
	})
}

// The bytes in flight are bounded for any number of readers, and no reader starves.
func TestBudgetHoldsUnderAThousandReaders(t *testing.T) {
	for _, tt := range []struct {
		name    string
		commits bool
		budget  int64
	}{{"shared", true, 512 << 10}, {"alone", false, 2 * mib}} {
		t.Run(tt.name, func(t *testing.T) {
			bubble(t, Config{}, func(r *rig) {
				d := r.deviceLocked(1)
				stop := make(chan struct{})
				var commits, wg sync.WaitGroup
				if tt.commits {
					commit(d.sampler, 0)
					commits.Go(func() {
						for {
							select {
							case <-stop:
								return
							case <-time.After(50 * time.Millisecond):
								commit(d.sampler, 0)
							}
						}
					})
				}
				for range 1000 {
					wg.Go(func() { r.reader(r.newFile(10)).through(4*mib, 0) })
				}
				wg.Wait()
				r.settle() // the last read-ahead runs beside commits too
				close(stop)
				commits.Wait()
				// The budget follows the device, which reads a piece in pieceTime.
				if r.disk.most > tt.budget+int64(readTime/pieceTime)*pieceBytes || r.disk.most < 2*tt.budget {
					t.Errorf("%d bytes were read at a time, the budget is %d", r.disk.most, tt.budget)
				}
				if s := r.Stats(); s.MostInFlight != r.disk.most || s.Stalled != 0 || s.Queued != 0 {
					t.Errorf("%+v", s)
				}
				// By the time the last file gets its first piece, no file has had much more than its share.
				seen, had, most := map[FileID]bool{}, map[FileID]int{}, 0
				for _, k := range r.disk.order {
					seen[k.file] = true
					had[k.file]++
					most = max(most, had[k.file])
					if len(seen) == 1000 {
						break
					}
				}
				if len(seen) != 1000 || most > 2*aloneJobPieces {
					t.Errorf("%d files, one had %d pieces before the last had any", len(seen), most)
				}
			})
		})
	}
}

// The file is deleted while one read is in flight and others are queued.
func TestFileDeletedWhileItIsRead(t *testing.T) {
	bubble(t, Config{}, func(r *rig) {
		f := r.newFile(100)
		var wg sync.WaitGroup
		for i := range int64(20) {
			rd := r.reader(f)
			rd.off = i * 4 * mib
			wg.Go(func() {
				woken := make(chan struct{})
				if !r.Ready(Range{File: f, ID: f.id, FD: int(f.id), Off: rd.off, N: mib, Size: f.size}, func() { close(woken) }) {
					<-woken
				}
			})
		}
		time.Sleep(pieceTime / 2)
		if f.held() == 0 {
			t.Error("nothing is being read")
		}
		f.delete()
		wg.Wait()  // all are woken
		r.settle() // a readahead has no waiter, and may still hold the file
		if s := r.Stats(); s.Errors == 0 || f.held() != 0 {
			t.Errorf("%+v, %d pins", s, f.held())
		}
	})
}

func TestFailedReadWakesAndIsForgotten(t *testing.T) {
	bubble(t, Config{}, func(r *rig) {
		f := r.newFile(10)
		r.disk.err = errors.New("bad sector")
		r.reader(f).ask(mib)
		r.settle()
		if s := r.Stats(); s.Errors == 0 || s.WarmedBytes != 0 {
			t.Errorf("%+v", s)
		}
		r.disk.err = nil
		again := r.reader(f)
		if again.ask(mib); again.waits != 1 {
			t.Error("taken for cached after its read had failed")
		}
	})
}

// Reads yield to commits, but not indefinitely.
func TestReadsYieldToCommits(t *testing.T) {
	bubble(t, Config{}, func(r *rig) {
		c := r.deviceLocked(1).sampler
		f := r.newFile(10)
		rd := r.reader(f)
		rd.off = mib // a reader that starts here gets no readahead
		began := time.Now()
		c.Begin()
		time.AfterFunc(300*time.Microsecond, func() { c.End(0) })
		rd.ask(pieceBytes)
		if took := time.Since(began); took != 300*time.Microsecond+pieceTime {
			t.Errorf("a read beside a commit of 300 us took %v", took)
		}
		rd = r.reader(r.newFile(10))
		rd.off = mib
		began = time.Now()
		c.Begin()
		rd.ask(pieceBytes)
		if took := time.Since(began); took != diskpolicy.CommitYield+pieceTime {
			t.Errorf("a read beside a commit without end took %v", took)
		}
		c.End(0)
		if s := r.Stats(); s.Yields < 2 || s.Yielded < 300*time.Microsecond+diskpolicy.CommitYield {
			t.Errorf("%+v", s)
		}
	})
}

// Commits that stay slow pause the reads, unless pacing is disabled.
func TestLateCommitsSlowReads(t *testing.T) {
	for _, disabled := range []bool{false, true} {
		bubble(t, Config{DisablePacing: disabled}, func(r *rig) {
			for _, took := range []time.Duration{0, 40 * time.Millisecond, 40 * time.Millisecond} {
				commit(r.deviceLocked(1).sampler, took)
			}
			began := time.Now()
			r.reader(r.newFile(10)).through(10*mib, 0)
			if took := time.Since(began); (took < 100*time.Millisecond) != disabled {
				t.Errorf("DisablePacing=%v: 10 MiB took %v", disabled, took)
			}
		})
	}
}

// Fewer reads are in flight while there are commits.
func TestLessInFlightBesideCommits(t *testing.T) {
	bubble(t, Config{}, func(r *rig) {
		r.reader(r.newFile(20)).through(20*mib, 0)
		r.settle()
		if r.disk.most != 2*mib {
			t.Errorf("%d bytes at a time alone", r.disk.most)
		}
		r.disk.most = 0
		c := r.deviceLocked(1).sampler
		commit(c, 0)
		r.reader(r.newFile(20)).through(20*mib, 0)
		r.settle()
		if r.disk.most != 512<<10 {
			t.Errorf("%d bytes at a time beside commits", r.disk.most)
		}
	})
}

// Pieces that the kernel has evicted are loaded again before they are sent, although they are tracked.
func TestEvictionIsFoundOut(t *testing.T) {
	bubble(t, Config{}, func(r *rig) {
		f := r.newFile(100)
		r.reader(f).through(10*mib, 0)
		r.settle()
		rd := r.reader(f)
		rd.through(10*mib, time.Millisecond)
		if s := r.Stats(); rd.waits != 0 || s.Missed != 0 {
			t.Errorf("%d waits for what is there, %+v", rd.waits, s)
		}
		clear(r.disk.cached)
		rd = r.reader(f)
		rd.off = 8 * mib
		rd.through(50*mib, time.Millisecond)
		if rd.waits == 0 || rd.waits > 8 {
			t.Errorf("waited %d times", rd.waits)
		}
		if s := r.Stats(); s.Missed != 1 {
			t.Errorf("%+v", s)
		}
	})
}

// A range may reach from a tracked piece that was evicted into one that is not tracked.
func TestEvictionAtTheEdgeOfTheTable(t *testing.T) {
	bubble(t, Config{}, func(r *rig) {
		f := r.newFile(100)
		rd := r.reader(f)
		rd.off = 50 * mib
		rd.ask(pieceBytes / 2)
		r.settle()
		clear(r.disk.cached)
		rd.ask(mib)
		if s := r.Stats(); s.Missed != 1 || rd.waits != 2 {
			t.Errorf("want one eviction noticed and a wait for each range; got %d waits, %+v", rd.waits, s)
		}
	})
}

func TestQueueIsBounded(t *testing.T) {
	bubble(t, Config{MaxQueuedBytes: 8 * pieceBytes, InFlightBytes: 1, AloneInFlightBytes: 1}, func(r *rig) {
		f, ready, woken := r.newFile(1000), 0, 0
		for i := range int64(20) {
			if r.Ready(Range{File: f, ID: f.id, FD: int(f.id), Off: i * 10 * mib, N: mib, Size: f.size}, func() { woken++ }) {
				ready++
			}
		}
		if s := r.Stats(); ready == 0 || s.Stalled != uint64(ready) || s.Queued > 8 {
			t.Errorf("%d were let through, %+v", ready, s)
		}
		r.Close()
		r.settle()
		if woken != 20-ready {
			t.Errorf("%d of %d were woken", woken, 20-ready)
		}
	})
}

func TestReadersAreBounded(t *testing.T) {
	bubble(t, Config{MaxReaders: 10}, func(r *rig) {
		f := r.newFile(1000)
		for i := range int64(50) {
			rd := r.reader(f)
			rd.off = i * 10 * mib
			rd.ask(pieceBytes)
		}
		if s := r.Stats(); s.Readers != 10 {
			t.Errorf("%d readers", s.Readers)
		}
	})
}

// A reader that has been idle for long is forgotten when others read. Its file may have been deleted by then.
func TestSilentReadersAreForgotten(t *testing.T) {
	bubble(t, Config{}, func(r *rig) {
		for range 5 {
			r.reader(r.newFile(1)).ask(mib)
		}
		time.Sleep(streamKept - time.Second)
		on := r.reader(r.newFile(10))
		on.ask(mib)
		if s := r.Stats(); s.Readers != 6 {
			t.Fatalf("%d readers", s.Readers)
		}
		time.Sleep(2 * time.Second)
		on.ask(mib)
		if s := r.Stats(); s.Readers != 1 || len(r.streams.files) != 1 {
			t.Errorf("%d readers of %d files", s.Readers, len(r.streams.files))
		}
	})
}

// A cached log causes no disk reads and no reader state.
func TestCachedFileIsLeftAlone(t *testing.T) {
	bubble(t, Config{}, func(r *rig) {
		f := r.newFile(50)
		for i := range f.size >> pieceShift {
			r.disk.cached[pieceKey{f.id, i}] = true
		}
		rd := r.reader(f)
		rd.through(f.size, 0)
		if s := r.Stats(); rd.waits != 0 || s.Readers != 0 || s.WarmedBytes != 0 || s.Resident != 50 {
			t.Errorf("%d waits, %+v", rd.waits, s)
		}
	})
}

func TestRangeWithoutDescriptorIsReady(t *testing.T) {
	w := NewWarmer(Config{})
	defer w.Close()
	if !w.Ready(Range{FD: -1, N: 100}, func() { t.Error("woken") }) {
		t.Fatal("not ready")
	}
}

// A steady reader causes no allocations on the loop.
func TestReadyAllocatesNothing(t *testing.T) {
	d := newFakeDisk()
	w := NewWarmer(Config{disk: d, TrackedBytes: 10 * mib})
	defer w.Close()
	f := &fakeFile{id: NewFileID(), size: 100 * mib}
	for i := range f.size >> pieceShift {
		d.cached[pieceKey{f.id, i}] = true
	}
	off := int64(0)
	ask := func() {
		if !w.Ready(Range{File: f, ID: f.id, FD: int(f.id), Off: off, N: mib, Size: f.size}, nil) {
			t.Fatal("not ready")
		}
		off = (off + mib) % f.size
	}
	for range 200 {
		ask()
	}
	if n := testing.AllocsPerRun(1000, ask); n != 0 {
		t.Errorf("%v allocations per range", n)
	}
}

// commit reports a commit of 8 MiB that takes so long.
func commit(s *diskpolicy.Sampler, took time.Duration) {
	s.Begin()
	time.Sleep(took)
	s.Wrote(max(took, 1), 0)
	s.End(8 * mib)
}

// A consumer earns credit only from the growth of its own log, and none while the device is saturated.
func TestConsumerCreditFollowsItsLog(t *testing.T) {
	for _, c := range []struct {
		growth int64
		commit time.Duration
		outrun bool
	}{{0, 0, false}, {8 * mib, 0, true}, {8 * mib, 100 * time.Millisecond, false}} {
		bubble(t, Config{}, func(r *rig) {
			f, commits := r.newFile(100), r.deviceLocked(1).sampler
			for i := range int64(2) {
				for _, took := range []time.Duration{0, c.commit, c.commit} {
					commit(commits, took)
				}
				r.Ready(Range{File: f, ID: f.id, FD: int(f.id), Off: i * mib, N: mib, Size: f.size, LogEnd: 100*mib + i*c.growth}, func() {})
			}
			if got := commits.Outrun(diskpolicy.ForConsumer); got != c.outrun {
				t.Errorf("%+v: outrun is %v", c, got)
			}
			r.settle()
		})
	}
}

// probeCounter counts the probes of a disk.
type probeCounter struct {
	disk
	probes atomic.Int64
}

func (d *probeCounter) resident(fd int, off int64, n int) (bool, error) {
	d.probes.Add(1)
	return d.disk.resident(fd, off, n)
}

func TestQueuedPieceIsNotProbed(t *testing.T) {
	bubble(t, Config{}, func(r *rig) {
		d, f := &probeCounter{disk: r.disk}, r.newFile(10)
		r.cfg.disk = d
		for range 2 {
			r.Ready(Range{File: f, ID: f.id, FD: int(f.id), Off: mib, N: pieceBytes, Size: f.size}, func() {})
		}
		if n := d.probes.Load(); n != 1 {
			t.Errorf("%d probes", n)
		}
		r.settle()
	})
}

// On ZFS and some FUSE mounts, the probes succeed but never find a page.
func TestBlindProbes(t *testing.T) {
	bubble(t, Config{}, func(r *rig) {
		const size = 64
		r.disk.blind = true
		f := r.newFile(size)
		r.reader(f).through(f.size, time.Millisecond)
		r.settle()
		if loaded := r.Stats().WarmedBytes / mib; loaded > size+4 {
			t.Errorf("read %d MiB to send %d", loaded, size)
		}

		// The probes count again after they have found a load, so an eviction is noticed.
		r.disk.blind = false
		f = r.newFile(2)
		for range 2 {
			r.reader(f).through(f.size, 0)
			r.settle()
			_ = r.disk.drop(int(f.id), 0, f.size)
		}
	})
}
