package replica

import (
	"encoding/binary"
	"slices"
	"sync/atomic"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
)

// fetchers holds the replica fetchers. The num.replica.fetchers for each leader are divided among the log directories,
// with at least one for each: a fetcher waits for its disk, and one that hangs must not hold up the others. It is not
// safe for concurrent use.
type fetchers struct {
	m         *Manager
	perLeader int      // number of fetchers per leader and directory
	dirs      []string // the log directories for which there are fetchers
	all       map[fetcherKey]*fetcher
	// closing counts the fetchers that were told to stop and may still change logs. Fetchers read it.
	closing atomic.Int32
}

type fetcherKey struct {
	leader int32
	index  int
}

// key identifies the fetcher that replicates a partition from a leader into dirs[dir].
func (fs *fetchers) key(leader int32, dir int, p *Partition) fetcherKey {
	return fetcherKey{leader, dir*fs.perLeader + fetcherIndex(keyOf(p), fs.perLeader)}
}

// fetcherIndex maps a partition to one of n fetchers, by Fibonacci hashing. The remainder of the
// partition number would not do: in a cluster of n brokers, each leads every n-th partition, and all of
// those would go to one fetcher.
func fetcherIndex(key partitionKey, n int) int {
	const golden = 0x9e3779b9 // 2^32 divided by the golden ratio
	hash := binary.BigEndian.Uint32(key.topic[:]) + uint32(key.index)*golden
	return int(uint64(hash) * uint64(n) >> 32)
}

// of returns the fetcher that replicates a partition from a leader, creating it if needed.
func (fs *fetchers) of(leader int32, p *Partition) *fetcher {
	dir := p.log.Dir()
	if !slices.Contains(fs.dirs, dir) {
		fs.dirs = append(fs.dirs, dir)
	}
	key := fs.key(leader, slices.Index(fs.dirs, dir), p)
	f := fs.all[key]
	if f == nil {
		f = newFetcher(fs.m, leader, key.index)
		fs.all[key] = f
	}
	return f
}

// assign moves a partition from the fetcher for its previous leader, before, to the fetcher for
// leader. Either may be NoLeader.
func (fs *fetchers) assign(p *Partition, before, leader, epoch int32) {
	if fs.m.cfg.Peers == nil {
		return
	}
	var next *fetcher
	if leader != metadata.NoLeader {
		next = fs.of(leader, p)
	}
	for dir := range fs.dirs {
		if f := fs.all[fs.key(before, dir, p)]; f != nil && f != next {
			f.exec.Post(func() { f.unassign(p) })
		}
	}
	if next != nil {
		next.exec.Post(func() { next.assign(p, epoch) })
	}
}

// followMove hands a partition that has moved to another log directory to the fetcher of that directory. The old
// fetcher lets go first, because the log's fence cannot tell two fetchers of one leader epoch apart.
func (fs *fetchers) followMove(p *Partition, l *Leadership) {
	if fs.m.cfg.Peers == nil || l.Leader == metadata.NoLeader {
		return
	}
	next := fs.of(l.Leader, p)
	takeOver := func() {
		if p.leadership.Load().LeaderEpoch == l.LeaderEpoch && p.gone.Load() == 0 && !next.closed {
			next.assign(p, l.LeaderEpoch)
		}
	}
	for dir := range fs.dirs {
		if f := fs.all[fs.key(l.Leader, dir, p)]; f != nil && f != next {
			f.exec.Post(func() {
				if f.parts[keyOf(p)] != nil || f.pair.parts[keyOf(p)] != nil {
					f.unassign(p)
					f.fetch()
					f.pair.fetch()
					next.exec.Post(takeOver)
				}
			})
		}
	}
}

// close stops all fetchers.
func (fs *fetchers) close() {
	for _, f := range fs.all {
		fs.closing.Add(1)
		f.exec.Post(func() {
			f.close()
			f.pair.close()
			fs.closing.Add(-1)
		})
	}
	clear(fs.all)
}

// Configure applies the settings that can change at run time. It must not run concurrently with Apply.
func (m *Manager) Configure(r *configs.Replication) {
	m.leading.SetRate(float64(r.LeaderThrottle))
	m.following.SetRate(float64(r.FollowerThrottle))
	m.moving.SetRate(float64(r.MoveThrottle))
	m.repairEnabled.Store(r.Repair)
	if m.cfg.Peers == nil {
		return
	}
	dirs := len(m.cfg.Logs.PartitionDirs())
	each := max(1, (r.Fetchers+dirs-1)/dirs)
	if m.fetchers.perLeader == each {
		return
	}
	m.fetchers.close()
	m.fetchers.perLeader = each
	for p := range m.hosted {
		if l := p.leadership.Load(); !l.IsLeader {
			m.fetchers.assign(p, metadata.NoLeader, l.Leader, l.LeaderEpoch)
		}
	}
}
