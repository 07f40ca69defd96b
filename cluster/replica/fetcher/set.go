package fetcher

import (
	"encoding/binary"
	"iter"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/cluster/replica/lease"
	"kserver/engine"
	"kserver/internal/clock"
	"kserver/internal/serial"
	"kserver/internal/throttle"
)

// Config configures a Set. The fields are as in replica.Config.
type Config struct {
	NodeID       int32
	Logs         *engine.LogManager
	Logger       *slog.Logger
	Clock        clock.Clock
	Image        func() *metadata.MetadataImage
	Peers        peer.Client
	Nodes        func(id int32) (peer.Node, bool)
	BrokerEpoch  func() int64
	RemoteStates RemoteStates
	Executor     func() serial.Executor
	Loops        []Loop
	Yield        func(step string)
	Replication  configs.Replication
	// Contacts is told which leaders answer.
	Contacts *lease.Contacts
}

// Loop is an event loop that reads a fetcher's responses, and commits its appends.
type Loop interface {
	peer.Loop
	engine.EventLoop
}

// Set holds a broker's replica fetchers. The num.replica.fetchers for each leader are divided among the log directories,
// with at least one for each: a fetcher waits for its disk, and one that hangs must not hold up the others. Without
// Config.Peers it fetches nothing.
//
// Calls of Configure, Assign, FollowMove and Close must not overlap.
type Set struct {
	cfg       Config
	perLeader int      // number of fetchers per leader and directory
	dirs      []string // the log directories for which there are fetchers
	all       map[fetcherKey]*fetcher

	// The fetchers use these.
	closing    atomic.Int32      // counts the fetchers that were told to stop and may still change logs
	throttle   throttle.Throttle // of catch-up replication (KIP-73)
	outOfSpace sync.Map          // has each *partition as a key that is backing off from a full disk
}

type fetcherKey struct {
	leader int32
	index  int
}

// NewSet returns a Set without fetchers. The caller must Configure it.
func NewSet(cfg Config) *Set { return &Set{cfg: cfg, all: map[fetcherKey]*fetcher{}} }

// Configure applies the settings that can change at run time. If it has replaced the fetchers, the caller must Assign all
// followers again.
func (s *Set) Configure(r *configs.Replication) (replaced bool) {
	s.throttle.SetRate(float64(r.FollowerThrottle))
	if s.cfg.Peers == nil {
		return false
	}
	dirs := len(s.cfg.Logs.PartitionDirs())
	each := max(1, (r.Fetchers+dirs-1)/dirs)
	if s.perLeader == each {
		return false
	}
	s.Close()
	s.perLeader = each
	return true
}

// key identifies the fetcher that replicates a partition from a leader into dirs[dir].
func (s *Set) key(leader int32, dir int, p Replica) fetcherKey {
	return fetcherKey{leader, dir*s.perLeader + fetcherIndex(idOf(p), s.perLeader)}
}

// fetcherIndex maps a partition to one of n fetchers, by Fibonacci hashing. The remainder of the
// partition number would not do: in a cluster of n brokers, each leads every n-th partition, and all of
// those would go to one fetcher.
func fetcherIndex(key metadata.PartitionID, n int) int {
	const golden = 0x9e3779b9 // 2^32 divided by the golden ratio
	hash := binary.BigEndian.Uint32(key.TopicID[:]) + uint32(key.Index)*golden
	return int(uint64(hash) * uint64(n) >> 32)
}

// of returns the fetcher that replicates a partition from a leader, creating it if needed.
func (s *Set) of(leader int32, p Replica) *fetcher {
	dir := p.Log().Dir()
	if !slices.Contains(s.dirs, dir) {
		s.dirs = append(s.dirs, dir)
	}
	key := s.key(leader, slices.Index(s.dirs, dir), p)
	f := s.all[key]
	if f == nil {
		f = s.newFetcher(leader, key.index, p.Log().Isolated())
		s.all[key] = f
	}
	return f
}

// Assign moves a partition from the fetcher for its previous leader, before, to the fetcher for
// leader. Either may be NoLeader.
func (s *Set) Assign(p Replica, before, leader, epoch int32) {
	if s.cfg.Peers == nil {
		return
	}
	var next *fetcher
	if leader != metadata.NoLeader {
		next = s.of(leader, p)
	}
	for dir := range s.dirs {
		if f := s.all[s.key(before, dir, p)]; f != nil && f != next {
			f.exec.Post(func() { f.unassign(p) })
		}
	}
	if next != nil {
		next.exec.Post(func() { next.assign(p, epoch) })
	}
}

// FollowMove hands a partition that has moved to another log directory to the fetcher of that directory. The old
// fetcher lets go first, because the log's fence cannot tell two fetchers of one leader epoch apart.
func (s *Set) FollowMove(p Replica, leader, epoch int32) {
	if s.cfg.Peers == nil || leader == metadata.NoLeader {
		return
	}
	next := s.of(leader, p)
	assignAgain := func() {
		if role := p.Role(); role.LeaderEpoch == epoch && !role.Removed && !next.closed {
			next.assign(p, epoch)
		}
	}
	for dir := range s.dirs {
		if f := s.all[s.key(leader, dir, p)]; f != nil && f != next {
			f.exec.Post(func() {
				if f.parts[idOf(p)] != nil || f.pair.parts[idOf(p)] != nil {
					f.unassign(p)
					f.fetch()
					f.pair.fetch()
					next.exec.Post(assignAgain)
				}
			})
		}
	}
}

// Close stops all fetchers.
func (s *Set) Close() {
	for _, f := range s.all {
		s.closing.Add(1)
		f.exec.Post(func() {
			f.close()
			f.pair.close()
			s.closing.Add(-1)
		})
	}
	clear(s.all)
}

// OutOfSpace iterates over the replicas whose last append found their disk full, each with the leader epoch of that append.
func (s *Set) OutOfSpace() iter.Seq2[Replica, int32] {
	return func(yield func(Replica, int32) bool) {
		s.outOfSpace.Range(func(key, _ any) bool { return yield(key.(*partition).replica, key.(*partition).epoch) })
	}
}
