package pagecache

import (
	"math"
	"sync/atomic"
	"time"

	"kserver/diskpolicy"
)

const (
	// readTime converts a device's recent rate of reads into the bytes that it may have in flight beyond the budgets of Config.
	readTime = 2 * time.Millisecond
	// folioPieces is 2 MiB in pieces: the page cache's largest folio if pages have 4 KiB. The kernel drops
	// only whole folios, so drops end at multiples of this size. A larger folio may stay cached.
	folioPieces = 8
	// dropAtOnce is the target number of pieces per drop call: 4 MiB.
	dropAtOnce = 16
	// dropTries limits the passed pieces that are examined for one drop.
	dropTries = 64
	// passedLag is the number of most recently passed pieces that are not dropped yet (8 MiB).
	// Sockets still refer to recently sent pages, and such pages cannot be dropped.
	passedLag = 32
	// maxPassed bounds the queue of passed pieces. Older pieces are left for the kernel to evict.
	maxPassed = 4096
)

// device is the read scheduler of one block device, as identified by st_dev. It serves the waiting
// streams round-robin and bounds the bytes in flight. The Warmer's lock guards all fields except
// sampler.
type device struct {
	waiting  []*stream // streams with queued pieces, each listed once; the first is served next
	queued   int       // pieces in their queues
	inFlight int64     // bytes being read
	most     int64     // peak of inFlight
	passed   passedQueue
	dropping bool // dropIdleLocked's goroutine is running

	rate    float64 // bytes per second that were loaded, averaged over about a second up to ratedAt
	ratedAt time.Time

	// unseenLoads counts the latest loads in a row whose pages a probe did not find right afterwards. It needs no lock.
	unseenLoads atomic.Int64

	sampler *diskpolicy.Sampler
}

// blindLoads is the number of unseen loads from which probes count as blind. The pages of one load may really have been evicted.
const blindLoads = 3

// blind reports whether the probes miss pages that were just read, as on ZFS, which has its own cache, and on FUSE with direct I/O.
func (d *device) blind() bool { return d.unseenLoads.Load() >= blindLoads }

// noteLoaded adds bytes to the device's rate, and lets the rate decay.
func (d *device) noteLoaded(now time.Time, bytes int64) {
	d.rate, d.ratedAt = d.rate*math.Exp(d.ratedAt.Sub(now).Seconds())+float64(bytes), now
}

// job is a run of consecutive pieces of one file that are read together.
type job struct {
	stream *stream // guarded by the Warmer's lock, except for its survey
	file   File
	pieces []*piece // with consecutive indexes

	purpose diskpolicy.Purpose
}

func (j *job) bytes() int64 { return int64(len(j.pieces)) << pieceShift }

// enqueue queues piece p, in state pieceLoading, to be read for s.
func (d *device) enqueue(s *stream, p *piece) {
	s.queue = append(s.queue, p)
	d.queued++
	if !s.listed {
		s.listed = true
		d.waiting = append(d.waiting, s)
	}
}

// take returns the next job, of at most the given number of pieces, if it fits the budget of bytes
// in flight. With nothing in flight, one job is always allowed.
func (d *device) take(budget int64, pieces int) (j job, ok bool) {
	if len(d.waiting) == 0 {
		return j, false
	}
	s := d.waiting[0]
	n := 1
	for n < min(len(s.queue), pieces) && s.queue[n].key.index == s.queue[n-1].key.index+1 {
		n++
	}
	if d.inFlight > 0 && d.inFlight+int64(n)<<pieceShift > budget {
		return j, false
	}
	j = job{stream: s, file: s.file, purpose: s.purpose, pieces: append([]*piece(nil), s.queue[:n]...)}
	s.queue = append(s.queue[:0], s.queue[n:]...)
	clear(s.queue[len(s.queue):cap(s.queue)])
	d.waiting = append(d.waiting[:0], d.waiting[1:]...)
	clear(d.waiting[len(d.waiting):cap(d.waiting)])
	if s.listed = len(s.queue) > 0; s.listed {
		d.waiting = append(d.waiting, s)
	}
	d.queued -= n
	d.inFlight += j.bytes()
	d.most = max(d.most, d.inFlight)
	return j, true
}

// passedPiece is a piece that a reader has passed.
type passedPiece struct {
	key  pieceKey
	file File
}

// passedQueue is a FIFO queue of the pieces that wait to be dropped.
type passedQueue struct {
	all  []passedPiece
	head int // index in the field "all" of the first entry that is still queued
}

func (q *passedQueue) len() int { return len(q.all) - q.head }

func (q *passedQueue) first() passedPiece { return q.all[q.head] }

func (q *passedQueue) pop() {
	q.all[q.head] = passedPiece{}
	if q.head++; q.head > len(q.all)/2 {
		n := copy(q.all, q.all[q.head:])
		clear(q.all[n:])
		q.all, q.head = q.all[:n], 0
	}
}

// push appends a piece. If the queue is full, its oldest piece is left for the kernel to evict.
func (q *passedQueue) push(p passedPiece) {
	if q.len() >= maxPassed {
		q.pop()
	}
	q.all = append(q.all, p)
}
