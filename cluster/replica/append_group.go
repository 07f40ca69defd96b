package replica

import "kserver/engine"

// An AppendGroup holds back the commit round and the followers' fetches until all partitions of one
// produce request, or of one response to a link, are appended. Otherwise the first append would start both at once,
// and the other partitions would wait for that sync on every replica, and then for their own.
//
// The zero value is ready to use. A group is not safe for concurrent use.
type AppendGroup struct {
	// Loop, if not nil, is the event loop that waits for the acknowledgements. It does the commit round itself.
	Loop engine.EventLoop

	commits    engine.CommitGroup
	replicated []*Partition // their followers are not signalled yet
	bytes      int          // appended since the last Flush
}

// Append is like Partition.Append. The caller must call Flush before it waits for anything.
func (g *AppendGroup) Append(p *Partition, batch []byte, leaderEpoch int32, allAcks bool, o engine.AppendOptions) (engine.AppendInfo, error) {
	o.Group = &g.commits
	info, err := p.Append(batch, leaderEpoch, allAcks, o)
	if p.leadership.Load().Replicas > 1 { // also after an error: the batch may be in the log
		g.replicated = append(g.replicated, p)
	}
	g.added(len(batch))
	return info, err
}

func (g *AppendGroup) added(bytes int) {
	if g.bytes += bytes; g.bytes >= engine.CommitGroupBytes {
		g.Flush()
	}
}

// Flush starts the commit and the replication of the appends so far. It does not block.
func (g *AppendGroup) Flush() {
	g.commits.Commit(g.Loop)
	for _, p := range g.replicated {
		p.followers.Signal()
	}
	clear(g.replicated)
	g.replicated, g.bytes = g.replicated[:0], 0
}
