package pagecache

import "sync/atomic"

// FileID identifies a file for the life of the process. Unlike descriptors, IDs are never reused.
type FileID uint64

var lastFileID atomic.Uint64

// NewFileID returns an id never given out before.
func NewFileID() FileID { return FileID(lastFileID.Add(1)) }

// Files are read, tracked and dropped in aligned pieces of pieceBytes.
const (
	pieceShift = 18
	pieceBytes = 1 << pieceShift // 256 KiB
)

// pieceKey is a piece of a file.
type pieceKey struct {
	file  FileID
	index int64
}

func (k pieceKey) offset() int64 { return k.index << pieceShift }

// pieceState is the state of a tracked piece. An untracked piece is shown as (unknown).
//
//	(unknown) --found--> cached
//	(unknown) --queue--> loading --loaded--> cached
//	cached    --pass---> passed --drop----> (unknown)
//	passed    --touch--> cached
//
// A loading piece becomes unknown if its read fails. Cached and passed pieces become unknown when
// the table forgets them.
type pieceState uint8

const (
	pieceLoading pieceState = iota + 1 // waits to be read, or is being read
	pieceCached                        // in the page cache, as far as we know
	piecePassed                        // cached, and to be dropped soon
)

// piece is an entry of pieceTable. prev and next link cached and passed pieces in LRU order.
type piece struct {
	key        pieceKey
	prev, next *piece
	state      pieceState
	warmed     bool      // loaded by the Warmer, so it may be dropped
	keep       bool      // in the tail of a log or in a frequently read file: never dropped
	waiters    []*waiter // only while the piece is loading
}

// waiter is a range that waits for its pieces to be loaded; left counts those still missing.
type waiter struct {
	left int
	wake func()
}

// pieceTable tracks all loading pieces and a bounded LRU list of cached pieces. The kernel may evict
// a piece that is still in the table, so Ready probes those too.
type pieceTable struct {
	index  map[pieceKey]*piece
	recent piece  // head of the ring of cached and passed pieces, most recently used first
	cached int    // number of pieces in the ring
	limit  int    // maximum of cached
	free   *piece // for reuse, linked by next
}

func newPieceTable(limit int) *pieceTable {
	t := &pieceTable{index: map[pieceKey]*piece{}, limit: max(limit, 1)}
	t.recent.prev, t.recent.next = &t.recent, &t.recent
	return t
}

// get returns a piece, or nil if it is not tracked.
func (t *pieceTable) get(k pieceKey) *piece { return t.index[k] }

// queue adds an untracked piece in state pieceLoading.
func (t *pieceTable) queue(k pieceKey, keep bool) *piece {
	p := t.take(k)
	p.state, p.keep = pieceLoading, keep
	return p
}

// found adds an untracked piece in state pieceCached.
func (t *pieceTable) found(k pieceKey) {
	t.settle(t.take(k), false)
}

// take allocates an entry for a piece and adds it to the index.
func (t *pieceTable) take(k pieceKey) *piece {
	p := t.free
	if p == nil {
		p = new(piece)
	} else {
		t.free = p.next
	}
	*p = piece{key: k, waiters: p.waiters[:0]}
	t.index[k] = p
	return p
}

// settle marks a piece as cached and adds it to the ring. It must be in the index and not yet in
// the ring.
func (t *pieceTable) settle(p *piece, warmed bool) {
	p.state, p.warmed = pieceCached, warmed
	t.link(p)
	if t.cached > t.limit {
		t.remove(t.recent.prev)
	}
}

// touch marks a cached or passed piece as cached and most recently used.
func (t *pieceTable) touch(p *piece) {
	p.state = pieceCached
	t.unlink(p)
	t.link(p)
}

// remove forgets a piece.
func (t *pieceTable) remove(p *piece) {
	if p.state != pieceLoading {
		t.unlink(p)
	}
	delete(t.index, p.key)
	clear(p.waiters)
	p.next, t.free = t.free, p
}

// forget forgets the cached and passed pieces of a file.
func (t *pieceTable) forget(file FileID) {
	for p := t.recent.next; p != &t.recent; {
		next := p.next
		if p.key.file == file {
			t.remove(p)
		}
		p = next
	}
}

func (t *pieceTable) link(p *piece) {
	p.prev, p.next = &t.recent, t.recent.next
	p.prev.next, p.next.prev = p, p
	t.cached++
}

func (t *pieceTable) unlink(p *piece) {
	p.prev.next, p.next.prev = p.next, p.prev
	p.prev, p.next = nil, nil
	t.cached--
}
