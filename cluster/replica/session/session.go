package session

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"kserver/cluster/replica"
	"kserver/protocol"
)

const (
	// sessionEvictionAge is the idle time after which any new session may evict a session, and the age
	// after which a larger session may evict it (Kafka: FetchSession
	// minIncrementalFetchSessionEvictionMs).
	sessionEvictionAge = 120 * time.Second

	// maxSessionPartitions limits the partitions of one consumer session, and maxCachedPartitions
	// those of all consumer sessions together. A session costs the client one request, but costs the
	// broker memory for as long as it exists. A fetch over the limit is served without a session.
	// Kafka limits only the number of sessions.
	maxSessionPartitions = 10_000
	maxCachedPartitions  = 200_000

	// All follower sessions together may hold spareFollowerPartitions partitions, plus
	// followerPartitionsPerReplica for each replica on this broker: each follower has a partition in
	// one or two sessions. The limits are needed because, without an authorizer, any client can claim
	// to be a follower.
	spareFollowerPartitions      = 50_000
	followerPartitionsPerReplica = 8
	maxFollowerSessions          = 10_000
)

// Key names a partition within a session: by topic name up to Fetch
// v12, by topic id from v13 on.
type Key struct {
	Topic     string
	ID        [16]byte
	Partition int32
}

// Partition is one partition of a fetch, taken from the request or from its session.
type Partition struct {
	Key
	replica.FetchRequest
	state *sessionPartition // nil without a session
}

// SameTopic reports whether both are partitions of one topic.
func (k *Key) SameTopic(o *Key) bool { return k.Topic == o.Topic && k.ID == o.ID }

// Session holds the partitions of one consumer or of one replica fetcher. Each fetch works on a
// copy of the partitions it reads, because a client that abandons a waiting fetch may send the next
// fetch on another connection before the first has finished.
type Session struct {
	ID          int32
	usesTopicID bool
	reads       replica.Isolation // replica.ReadLogEnd in a follower's session, another value in a consumer's
	rackAware   bool              // Config.RackAware, in a follower's session

	mu        sync.Mutex
	epoch     int32 // expected in the next request
	isolation replica.Isolation
	parts     map[Key]*sessionPartition
	toRead    []*sessionPartition // the partitions to read: those that are not quiet
	peak      int                 // the largest size that parts has reached
	lastRank  int64
	waiting   Waiter // the waiting fetch, or nil
	closed    bool

	// Guarded by Cache.mu.
	created, lastUsed time.Time
	size              int // number of partitions
}

// Waiter is a fetch that waits for bytes.
type Waiter interface {
	// Counted adds more, which may be negative, to the number of readable bytes. If over is true, the
	// wait ends regardless of the total. Counted reports whether the wait has ended. It must not block
	// or call the session.
	Counted(more int64, over bool) (done bool)
}

// sessionPartition is a session's state for one partition. Session.mu guards it until the
// partition is removed from the session.
type sessionPartition struct {
	Partition
	session        *Session
	highWatermark  int64 // as last sent; -1 if never sent, or after an error
	logStartOffset int64
	rank           int64 // position in the read order; lower is read first
	listed         bool  // listed in Session.toRead
	gone           bool  // removed from the session
	counted        int64 // bytes already reported to the waiting fetch
	watch          *sessionWatch
}

// sessionWatch is a session's watcher on one Partition. It stays tied to that Partition, and is
// replaced if a new topic takes the same name. Session.mu guards token and registered.
type sessionWatch struct {
	of         *sessionPartition
	on         *replica.Partition
	token      int32 // number of times it was added to the partition's watchers
	registered bool  // it is among the watchers, or is about to be added
}

func newSession(id int32, usesTopicID bool, reads replica.Isolation, parts []Partition) *Session {
	s := &Session{
		ID: id, usesTopicID: usesTopicID, reads: reads, epoch: protocol.InitialSessionEpoch + 1,
		parts: make(map[Key]*sessionPartition, len(parts)),
	}
	for i := range parts {
		s.put(&parts[i])
	}
	return s
}

// put adds p to the session or updates its fetch parameters. Called with mu held, or before the
// session is shared.
func (s *Session) put(p *Partition) {
	k := s.parts[p.Key]
	if k == nil {
		s.lastRank++
		k = &sessionPartition{Partition: *p, session: s, highWatermark: -1, logStartOffset: -1, rank: s.lastRank}
		k.state = k
		s.parts[k.Key] = k
		s.peak = max(s.peak, len(s.parts))
	}
	if s.follower() {
		k.highWatermark = -1 // send it again: a follower ignores it in a response that is stale or makes it truncate
	}
	k.FetchRequest = p.FetchRequest
	s.markToRead(k)
}

// markToRead marks p to be read by the next fetch. Called with mu held.
func (s *Session) markToRead(p *sessionPartition) {
	if !p.listed && !p.gone {
		p.listed, p.counted = true, 0
		s.toRead = append(s.toRead, p)
	}
}

// markAllToRead marks all partitions to be read by the next fetch. Called with mu held.
func (s *Session) markAllToRead() {
	for _, p := range s.parts {
		s.markToRead(p)
	}
}

// dropUnchanged removes quiet and removed partitions from the list to read. Called with mu held.
func (s *Session) dropUnchanged() {
	s.toRead = slices.DeleteFunc(s.toRead, func(p *sessionPartition) bool { return !p.listed })
}

// shrink frees the memory of removed partitions, which a Go map would keep. Called with mu held.
func (s *Session) shrink() {
	if len(s.parts) < s.peak/2 {
		s.parts, s.toRead, s.peak = maps.Collect(maps.All(s.parts)), slices.Clone(s.toRead), len(s.parts)
	}
}

// remove removes a partition from the session and returns its watch, or nil. Called with mu held; the
// caller passes the watch to forget after releasing mu.
func (s *Session) remove(k Key) *sessionWatch {
	p := s.parts[k]
	if p == nil {
		return nil
	}
	delete(s.parts, k)
	p.listed, p.gone = false, true
	return p.watch
}

// list appends copies of the partitions that are not quiet, in the session's order.
// Called with mu, or before the session is shared.
func (s *Session) list(out []Partition) []Partition {
	slices.SortFunc(s.toRead, func(a, b *sessionPartition) int { return cmp.Compare(a.rank, b.rank) })
	for _, p := range s.toRead {
		out = append(out, p.Partition)
	}
	return out
}

// close stops watching the session's partitions and ends the wait of its fetch. s may be nil.
func (s *Session) close() {
	if s == nil {
		return
	}
	s.mu.Lock()
	s.closed = true
	s.endWait()
	left := make([]*sessionWatch, 0, len(s.parts))
	for _, p := range s.parts {
		if p.watch != nil {
			left = append(left, p.watch)
		}
	}
	s.mu.Unlock()
	forget(left)
}

// endWait completes the waiting fetch, if there is one. Called with mu held.
func (s *Session) endWait() {
	if s.waiting != nil {
		s.waiting.Counted(0, true)
		s.waiting = nil
	}
}

// forget unregisters the watches of a closed session, or of partitions removed from a session.
// Session.mu must not be held.
func forget(left []*sessionWatch) {
	for _, w := range left {
		s := w.of.session
		s.mu.Lock()
		token := w.token
		s.mu.Unlock()
		w.on.Forget(s.reads, w, token) // a concurrent add sees that the watch has ended, and removes it again
	}
}

// watchOf returns p's watch on the given Partition, creating it if needed. Called with mu held.
func (p *sessionPartition) watchOf(on *replica.Partition) *sessionWatch {
	if p.watch == nil || p.watch.on != on {
		p.watch = &sessionWatch{of: p, on: on}
	}
	return p.watch
}

// add registers w with its partition, unless it is already registered. It then signals w directly if
// look is true or the partition's signal count differs from seen, so that no signal is missed.
// Session.mu must not be held.
func (w *sessionWatch) add(seen uint64, look bool) {
	s := w.of.session
	s.mu.Lock()
	adds := !w.registered
	if adds {
		w.token++
		w.registered = true
	}
	token := w.token
	s.mu.Unlock()
	if adds {
		w.on.Watch(s.reads, w, token)
	}
	s.mu.Lock()
	ended := s.closed || w.of.gone
	s.mu.Unlock()
	if look || ended || w.on.Signals(s.reads) != seen {
		if w.Signal(token) {
			w.on.Forget(s.reads, w, token)
		}
	}
}

// Signal implements purgatory.Watcher: the partition has changed.
func (w *sessionWatch) Signal(token int32) (done bool) {
	p := w.of
	s := p.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || p.gone || p.watch != w {
		done = true
	} else {
		s.markToRead(p)
		done = s.waiting == nil || s.count(p, w.on)
	}
	if done && token == w.token { // unless the watch was registered again in the meantime
		w.registered = false
	}
	return done
}

// count reports the readable bytes of p to the waiting fetch. The wait ends when there are enough
// bytes, on an error, or when the fetch offset is in an older segment, which will not grow. A
// follower's wait also ends when the log start offset rises, and, if consumers may read from
// followers, when the high watermark rises. Called with mu held.
func (s *Session) count(p *sessionPartition, on *replica.Partition) (done bool) {
	bytes, older, err := on.Available(&p.FetchRequest)
	more := bytes - p.counted
	p.counted = bytes
	startMoved := s.follower() && on.Log().LogStartOffset() > p.logStartOffset
	committedMore := s.rackAware && on.HighWatermark() > p.highWatermark
	if done = s.waiting.Counted(more, older || err != nil || startMoved || committedMore); done {
		s.waiting = nil
	}
	return done
}

// markSent records the offsets in r as sent, and reports whether r has anything new for the client.
func (p *sessionPartition) markSent(r *replica.FetchResult) bool {
	if r.Err != nil {
		// Make sure the partition is sent when it recovers, even with unchanged offsets.
		p.highWatermark, p.logStartOffset = -1, -1
		return true
	}
	changed := r.Range != nil || r.Diverging != nil || r.Redirected ||
		p.highWatermark != r.HighWatermark || p.logStartOffset != r.LogStartOffset
	p.highWatermark, p.logStartOffset = r.HighWatermark, r.LogStartOffset
	return changed
}

// isQuiet reports whether, once r is sent, the partition has nothing new until it signals.
func isQuiet(r *replica.FetchResult) bool {
	return r.AtEnd && r.Err == nil && r.Range == nil && r.Diverging == nil && !r.Redirected
}
