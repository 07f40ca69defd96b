package session

import (
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"kserver/cluster/replica"
	"kserver/protocol"
)

// Config configures a Cache.
type Config struct {
	// Slots is max.incremental.fetch.session.cache.slots. With 0, consumers get no sessions.
	Slots int
	// RackAware says that consumers may read from followers, which must then learn of each new high watermark at once.
	RackAware bool
	// Replicas counts the replicas on this broker, with which the limit for followers grows. It may be nil.
	Replicas func() int
	Now      func() time.Time
}

// Cache holds the broker's fetch sessions. Consumers may have at most Config.Slots sessions,
// with maxCachedPartitions partitions in total. Followers
// have separate limits. No session stores a name longer than a valid topic name, so a partition takes
// less than 1 KiB, and the partition limits also limit memory.
type Cache struct {
	cfg Config

	mu            sync.Mutex
	sessions      map[int32]*Session
	consumers     int // number of consumer sessions
	parts         int // partitions in all consumer sessions
	followerParts int // partitions in all follower sessions

	// idlest and smallest are the consumer sessions that are the best to evict, until the time surveyDue. Either may be nil.
	idlest, smallest *Session
	surveyDue        time.Time
}

// NewCache creates a cache without sessions.
func NewCache(cfg Config) *Cache {
	if cfg.Replicas == nil {
		cfg.Replicas = func() int { return 0 }
	}
	return &Cache{cfg: cfg, sessions: map[int32]*Session{}}
}

// followerLimit returns the limit on the partitions in all follower sessions. It counts the replicas
// only if the total n is large enough for that to matter.
func (c *Cache) followerLimit(n int) int {
	if n <= spareFollowerPartitions {
		return spareFollowerPartitions
	}
	return spareFollowerPartitions + followerPartitionsPerReplica*c.cfg.Replicas()
}

// fits reports whether one session could hold the partitions of a request.
func (c *Cache) fits(parts []Partition, reads replica.Isolation) bool {
	for i := range parts {
		if len(parts[i].Topic) > protocol.MaxTopicNameLength {
			return false
		}
	}
	if reads == replica.ReadLogEnd {
		return len(parts) <= c.followerLimit(len(parts))
	}
	return len(parts) <= maxSessionPartitions
}

// Len is the number of sessions.
func (c *Cache) Len() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.sessions)
}

// get finds a session and marks it used.
func (c *Cache) get(id int32) *Session {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.sessions[id]
	if s != nil {
		s.lastUsed = c.cfg.Now()
	}
	return s
}

// Close drops a session. Unknown ids are not an error.
func (c *Cache) Close(id int32) {
	c.mu.Lock()
	s := c.sessions[id]
	c.drop(s)
	c.mu.Unlock()
	s.close()
}

// drop removes a session from the cache. Called with mu held. The caller closes the session after
// releasing mu, because closing takes locks that partition signals also need.
func (c *Cache) drop(s *Session) {
	if s == nil {
		return
	}
	delete(c.sessions, s.ID)
	if s == c.idlest || s == c.smallest {
		c.idlest, c.smallest, c.surveyDue = nil, nil, time.Time{}
	}
	if s.follower() {
		c.followerParts -= s.size
	} else {
		c.consumers--
		c.parts -= s.size
	}
}

// resize records that a session now has size partitions. If that exceeds a limit, it drops the session
// and returns false.
func (c *Cache) resize(s *Session, size int) bool {
	c.mu.Lock()
	if c.sessions[s.ID] != s {
		c.mu.Unlock()
		return true // evicted meanwhile
	}
	grown, large := size-s.size, false
	s.size = size
	if s.follower() {
		c.followerParts += grown
		large = grown > 0 && c.followerParts > c.followerLimit(c.followerParts)
	} else {
		c.parts += grown
		large = size > maxSessionPartitions || c.parts > maxCachedPartitions
	}
	if large {
		c.drop(s)
	}
	c.mu.Unlock()
	if large {
		s.close()
	}
	return !large
}

// add creates a session for the partitions, or returns nil if there is no space. A full cache evicts
// the least recently used session if it has been idle for more than sessionEvictionAge. Otherwise it
// evicts the smallest session older than that age, if that session is smaller than the new one.
func (c *Cache) add(parts []Partition, usesTopicID bool, reads replica.Isolation) *Session {
	if reads == replica.ReadLogEnd {
		return c.addFollower(parts, usesTopicID)
	}
	s, victim := c.addAndEvict(parts, usesTopicID)
	victim.close()
	return s
}

// addFollower creates a follower session. It evicts abandoned follower sessions, and then the least
// recently used ones until there is space: a live follower fetches all the time.
func (c *Cache) addFollower(parts []Partition, usesTopicID bool) *Session {
	c.mu.Lock()
	var followers, left []*Session
	for _, s := range c.sessions {
		if s.follower() {
			followers = append(followers, s)
		}
	}
	slices.SortFunc(followers, func(a, b *Session) int { return a.lastUsed.Compare(b.lastUsed) })
	now, maxParts := c.cfg.Now(), c.followerLimit(c.followerParts+len(parts))
	for i, s := range followers {
		full := len(followers)-i >= maxFollowerSessions || c.followerParts+len(parts) > maxParts
		if !full && now.Sub(s.lastUsed) <= sessionEvictionAge {
			break
		}
		c.drop(s)
		left = append(left, s)
	}
	s := newSession(c.newID(), usesTopicID, replica.ReadLogEnd, parts)
	s.lastUsed, s.size, s.rackAware = now, len(parts), c.cfg.RackAware
	c.followerParts += s.size
	c.sessions[s.ID] = s
	c.mu.Unlock()
	for _, s := range left {
		s.close()
	}
	return s
}

func (c *Cache) addAndEvict(parts []Partition, usesTopicID bool) (s, victim *Session) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.cfg.Now()
	if c.cfg.Slots == 0 {
		return nil, nil
	}
	if c.consumers >= c.cfg.Slots || c.parts+len(parts) > maxCachedPartitions {
		victim = c.victim(now, len(parts))
		if victim == nil || c.parts-victim.size+len(parts) > maxCachedPartitions {
			return nil, nil
		}
		c.drop(victim)
	}
	c.parts += len(parts)
	c.consumers++
	s = newSession(c.newID(), usesTopicID, replica.ReadUncommitted, parts)
	s.created, s.lastUsed, s.size = now, now, len(parts)
	c.sessions[s.ID] = s
	return s, victim
}

// surveyInterval is how long the candidates for eviction are reused. A consumer without a session asks for one in every fetch.
const surveyInterval = time.Second

// victim returns the session to evict for a new session with size partitions, or nil. Called with mu held.
func (c *Cache) victim(now time.Time, size int) *Session {
	if now.After(c.surveyDue) {
		c.survey(now)
	}
	switch {
	case c.idlest != nil && now.Sub(c.idlest.lastUsed) > sessionEvictionAge:
		return c.idlest
	case c.smallest != nil && c.smallest.size < size:
		return c.smallest
	}
	return nil
}

// survey finds the candidates for eviction. Called with mu held.
func (c *Cache) survey(now time.Time) {
	c.idlest, c.smallest, c.surveyDue = nil, nil, now.Add(surveyInterval)
	for _, s := range c.sessions {
		if s.follower() {
			continue
		}
		if c.idlest == nil || s.lastUsed.Before(c.idlest.lastUsed) {
			c.idlest = s
		}
		switch oldAt := s.created.Add(sessionEvictionAge); {
		case now.After(oldAt):
			if c.smallest == nil || s.size < c.smallest.size {
				c.smallest = s
			}
		case oldAt.Before(c.surveyDue):
			c.surveyDue = oldAt
		}
	}
}

func (c *Cache) newID() int32 {
	for {
		id := rand.Int32N(math.MaxInt32) + 1
		if id != protocol.NoSession && c.sessions[id] == nil {
			return id
		}
	}
}

// follower reports whether the session is a follower's.
func (s *Session) follower() bool { return s.reads == replica.ReadLogEnd }
