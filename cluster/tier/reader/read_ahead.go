package reader

import (
	"sync"

	"kserver/cluster/tier/manifest"
)

const (
	// minReadAheadBytes is the smallest fetch size that starts read-ahead. Smaller reads only look at one
	// record, as for the lag of a group.
	minReadAheadBytes = 16 << 10
	// minChunkCost is the least that a chunk takes of a window, in bytes. It limits the requests for small
	// chunks: the largest window has four of them for each thread of the cache.
	minChunkCost = manifest.ChunkBytes / 4
	// maxSequences bounds the memory of sequences. At the limit all are forgotten, and their windows grow again.
	maxSequences = 1 << 14
)

func chunkCost(bytes int64) int64 { return max(bytes, minChunkCost) }

// sequences recognizes consumers that read on: their fetch begins where an earlier one has ended.
type sequences struct {
	mu    sync.Mutex
	costs map[position]int64 // of what each sequence has read, by the offset of its next fetch
}

type position struct {
	partition manifest.Partition
	offset    int64
}

// advance records a read of the offsets from up to end, and returns how many bytes to read ahead. That window
// is empty after the first read of a sequence, and then twice what the sequence has read. So a consumer that
// reads little wastes little.
func (s *sequences) advance(p manifest.Partition, from, end, cost int64) (window int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before, continues := s.costs[position{p, from}]
	delete(s.costs, position{p, from})
	if s.costs == nil || len(s.costs) >= maxSequences {
		s.costs = map[position]int64{}
	}
	next := position{p, end}
	s.costs[next] = max(s.costs[next], before+cost) // a fetch that waits for more bytes repeats its read
	if !continues {
		return 0
	}
	return 2 * (before + cost)
}

// readAhead starts to download the chunks from the offset from up to upTo, until they fill the window (bytes). It
// does not wait for a missing index: the manifest has the segment's size, so later segments load in parallel.
func (l lookup) readAhead(from, upTo, window int64) {
	l.w, l.ahead = nil, true
	for window > 0 && from < upTo {
		s, err := l.segment(from)
		if err != nil {
			return // the next read continues with the page
		}
		x, err := l.index(s)
		if err != nil {
			window, from = window-chunkCost(s.Bytes), s.End
			continue
		}
		for i := x.FindChunk(from); i < len(x.Chunks) && window > 0 && from < upTo; i++ {
			l.Cache.ReadAhead(source(l.p, s, x.Chunks[i]))
			window, from = window-chunkCost(int64(x.Chunks[i].Size)), chunkEnd(x, i)
		}
	}
}
