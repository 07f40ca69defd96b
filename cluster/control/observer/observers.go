package observer

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
)

// Follower is a node that fetches the metadata log from this controller, as of its last fetch.
type Follower struct {
	ID        int32
	Directory metadata.UUID
	// End is the offset of its last fetch, and Fetched the time of that fetch. CaughtUp is the last
	// time it had all committed records.
	End               int64
	Fetched, CaughtUp time.Time
}

const (
	// followerTimeout is how long a node stays listed after its last fetch (Kafka's
	// LeaderState.OBSERVER_SESSION_TIMEOUT_MS).
	followerTimeout = 5 * time.Minute
	// maxFollowers limits the list. The node with the oldest fetch is evicted first.
	maxFollowers = 1000
)

// Followers returns the nodes that fetch from this controller, sorted by id.
func (s *Source) Followers() []Follower {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.followers = slices.DeleteFunc(s.followers, func(f Follower) bool { return s.Clock.Now().Sub(f.Fetched) > followerTimeout })
	out := slices.Clone(s.followers)
	slices.SortFunc(out, func(a, b Follower) int { return int(a.ID) - int(b.ID) })
	return out
}

// recordFetch records the sender and offset of a fetch.
func (s *Source) recordFetch(req *kmsg.FetchRequest) {
	id := req.ReplicaState.ID
	if req.Version < 15 {
		id = req.ReplicaID
	}
	if id < 0 || !asksForMetadata(req) {
		return
	}
	p := &req.Topics[0].Partitions[0]
	f := Follower{ID: id, Directory: p.ReplicaDirectoryID, End: p.FetchOffset, Fetched: s.Clock.Now()}
	s.mu.Lock()
	defer s.mu.Unlock()
	if at := slices.IndexFunc(s.followers, func(o Follower) bool { return o.ID == id }); at >= 0 {
		f.CaughtUp = s.followers[at].CaughtUp
		s.followers = slices.Delete(s.followers, at, at+1)
	} else if len(s.followers) == maxFollowers {
		s.followers = slices.Delete(s.followers, 0, 1)
	}
	if f.End >= s.committed.Load() {
		f.CaughtUp = f.Fetched
	}
	s.followers = append(s.followers, f)
}
