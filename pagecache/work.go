package pagecache

// startLocked starts workers for the device's queued pieces, up to the limit of bytes in flight.
func (w *Warmer) startLocked(d *device) {
	for {
		j, ok := w.takeLocked(d)
		if !ok {
			return
		}
		w.running++
		go w.work(d, j)
	}
}

func (w *Warmer) takeLocked(d *device) (job, bool) {
	extra := int64(d.rate * readTime.Seconds())
	shared := len(d.waiting) > 0 && d.sampler.Shared()
	if shared && w.cfg.DisablePacing { // only the short queue protects the commits
		extra = 0
	}
	if shared && !d.sampler.Outrun(d.waiting[0].purpose) {
		return d.take(w.cfg.InFlightBytes+extra, jobPieces)
	}
	return d.take(w.cfg.AloneInFlightBytes+extra, aloneJobPieces)
}

// work runs job j and then further queued jobs, until the queue is empty or the in-flight limit is
// reached.
func (w *Warmer) work(d *device, j job) {
	for ok := true; ok; {
		if took := d.sampler.Yield(j.bytes(), j.purpose); took > 0 {
			w.yields.Add(1)
			w.yielded.Add(int64(took))
		}
		loaded, err := w.load(d, &j)
		w.mu.Lock()
		wakes := w.doneLocked(d, &j, loaded, err)
		drop := w.takePassedLocked(d)
		j, ok = w.takeLocked(d)
		if ok {
			w.startLocked(d)
		}
		w.mu.Unlock()
		for _, wake := range wakes {
			wake()
		}
		w.drop(&drop)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.endLocked()
}

// endLocked records that one of the Warmer's goroutines exits.
func (w *Warmer) endLocked() {
	if w.running--; w.running == 0 {
		w.idle.Broadcast()
	}
}

// load reads the cold pieces of a job. loaded[i] is true if piece i was cold.
func (w *Warmer) load(d *device, j *job) (loaded [aloneJobPieces]bool, err error) {
	fd, err := j.file.Pin()
	if err != nil {
		return loaded, err
	}
	defer j.file.Unpin()
	j.file.Marks().BeforeRead(fd, j.pieces[0].key.offset(), j.bytes())
	missing := 0 // pieces before i that are to be read together
	for i := range len(j.pieces) + 1 {
		if i < len(j.pieces) {
			if loaded[i] = w.isCold(j.stream, fd, j.pieces[i].key); loaded[i] {
				missing++
				continue
			}
		}
		if missing > 0 {
			off := j.pieces[i-missing].key.offset()
			if err := w.cfg.disk.load(fd, off, int64(missing)<<pieceShift); err != nil {
				return loaded, err
			}
			w.checkProbes(d, fd, off)
		}
		missing = 0
	}
	return loaded, nil
}

// checkProbes notes whether a probe finds the byte at off, which has just been read.
func (w *Warmer) checkProbes(d *device, fd int, off int64) {
	if present, _ := w.cfg.disk.resident(fd, off, 1); present { // a probe that fails is as useless as one that misses
		d.unseenLoads.Store(0)
	} else {
		d.unseenLoads.Add(1)
	}
}

// isCold reports whether a piece is loaded on behalf of this stream, rather than being cached already.
func (w *Warmer) isCold(s *stream, fd int, k pieceKey) bool {
	if s.survey.wasCold(w.cfg.disk, fd, k.index) {
		return true
	}
	present, err := w.cfg.disk.resident(fd, k.offset(), pieceBytes) // it may have been evicted since
	return err != nil || !present
}

// doneLocked updates the pieces of a finished job and returns the wake functions to call.
func (w *Warmer) doneLocked(d *device, j *job, loaded [aloneJobPieces]bool, err error) (wakes []func()) {
	d.inFlight -= j.bytes()
	read := 0
	for i, p := range j.pieces {
		for _, wait := range p.waiters {
			if wait.left--; wait.left == 0 {
				wakes = append(wakes, wait.wake)
			}
		}
		clear(p.waiters)
		p.waiters = p.waiters[:0]
		if err != nil {
			w.pieces.remove(p)
			continue
		}
		w.pieces.settle(p, loaded[i])
		if loaded[i] {
			read++
		}
	}
	d.noteLoaded(w.cfg.Now(), int64(read)<<pieceShift)
	w.loadedBytes.Add(uint64(read) << pieceShift)
	switch {
	case err != nil:
		w.failures.Add(1)
	case read == 0: // the data ahead of the reader is already cached
		j.stream.ahead /= 2
	}
	return wakes
}

// dropRun is a run of consecutive pieces of a file to drop.
type dropRun struct {
	file  File
	first pieceKey
	n     int64
}

// takePassedLocked returns the oldest run of consecutive passed pieces that no reader needs, and
// removes them from the piece table.
func (w *Warmer) takePassedLocked(d *device) (run dropRun) {
	now := w.cfg.Now()
	for tries := 0; tries < dropTries && d.passed.len() > 0; tries++ {
		next := d.passed.first()
		mayEnd := run.n == 0 || next.key.index%folioPieces == 0
		if mayEnd && (run.n >= dropAtOnce || d.passed.len() <= passedLag) {
			break
		}
		p := w.pieces.get(next.key)
		switch {
		case p == nil || p.state != piecePassed: // forgotten, or used again
			d.passed.pop()
			continue
		case w.streams.near(next.key, now):
			d.passed.pop()
			d.passed.push(next)
			continue
		case run.n == 0:
			run.file, run.first = next.file, next.key
		case next.key != pieceKey{run.first.file, run.first.index + run.n}:
			return run
		}
		d.passed.pop()
		w.pieces.remove(p)
		w.streams.noteDropped(next.key.file)
		run.n++
	}
	return run
}

// dropIdleLocked starts a goroutine to drop passed pieces if the device has no reads in flight.
// Otherwise the read workers drop them.
func (w *Warmer) dropIdleLocked(d *device) {
	if d.inFlight > 0 || d.dropping || d.passed.len() < passedLag+dropAtOnce {
		return
	}
	d.dropping = true
	w.running++
	go func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		for run := w.takePassedLocked(d); run.n > 0; run = w.takePassedLocked(d) {
			w.mu.Unlock()
			w.drop(&run)
			w.mu.Lock()
		}
		d.dropping = false
		w.endLocked()
	}()
}

// drop evicts a run from the page cache. This is best effort: after a failure, the pages stay until
// the kernel needs the memory.
func (w *Warmer) drop(run *dropRun) {
	if run.n == 0 {
		return
	}
	fd, err := run.file.Pin()
	if err != nil {
		return // the file is gone, and so are its pages
	}
	defer run.file.Unpin()
	if w.cfg.disk.drop(fd, run.first.offset(), run.n<<pieceShift) == nil {
		w.droppedBytes.Add(uint64(run.n << pieceShift))
	}
}

// Close waits for the queued reads to finish. Afterwards Ready reports every range as ready.
func (w *Warmer) Close() {
	w.watcher.close()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	for w.running > 0 {
		w.idle.Wait()
	}
}
