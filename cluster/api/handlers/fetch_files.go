package handlers

import (
	"time"

	"kserver/cluster/replica"
	"kserver/engine"
	"kserver/protocol"
)

// FileRank orders the reads that open segment files. Each file range of a response keeps its segment open
// until it is sent. When descriptors run short, the reads of the lowest rank stop first.
type FileRank uint8

// The ranks, lowest first.
const (
	ColdRead FileRank = iota + 1
	TailRead
	FollowerRead
)

// cutBackoff is the longest wait of a fetch that lacks descriptors. Nothing signals that some are free.
const cutBackoff = 50 * time.Millisecond

// errNoFiles is for a cluster link, which must be able to tell a refused read from a gap. It is retriable.
var errNoFiles = protocol.Errorf(protocol.ReplicaNotAvailable, "The broker has no file descriptor for the read.")

// fileGate keeps one pass over the partitions of a fetch within the descriptors of the segments.
type fileGate struct {
	refused FileRank // the highest rank that was refused, or 0
}

// cut reports whether a read was refused. A later fetch returns its records.
func (g *fileGate) cut() bool { return g.refused > 0 }

// allowsRead reports whether a fetch may take a file range of a partition. A follower always
// gets its first range, so that replication never stops.
func (g *fileGate) allowsRead(b *Broker, p *replica.Partition, req *replica.FetchRequest, first bool) bool {
	switch need := p.Log().FilesFor(req.Offset); {
	case need == engine.NoFiles:
		return true
	case req.Isolation == replica.ReadLogEnd:
		return g.allows(b, FollowerRead) || first
	case need == engine.TailFiles:
		return g.allows(b, TailRead)
	}
	return g.allows(b, ColdRead)
}

// allows reports whether a read of the given rank may open files. The first refusal also disconnects the
// clients that hold files and do not read.
func (g *fileGate) allows(b *Broker, rank FileRank) bool {
	if rank <= g.refused {
		return false
	}
	if b.FilesExhausted == nil || !b.FilesExhausted(rank) {
		return true
	}
	if !g.cut() {
		b.Metrics.FetchesCut.Add(1)
		if b.ReclaimFiles != nil {
			b.ReclaimFiles()
		}
	}
	g.refused = rank
	return false
}
