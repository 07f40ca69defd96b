package session

import (
	"testing"
	"time"

	"kserver/cluster/replica"
	"kserver/engine"
	"kserver/protocol"
)

type manualClock struct{ t time.Time }

func (c *manualClock) now() time.Time { return c.t }

func part(topic string, p int32, offset int64) Partition {
	return Partition{Key: Key{Topic: topic, Partition: p}, FetchRequest: replica.FetchRequest{Offset: offset, MaxBytes: 100}}
}

func begin(t *testing.T, c *Cache, id, epoch int32, forgotten []Key, parts ...Partition) *Fetch {
	t.Helper()
	x := new(Fetch)
	err := c.Begin(&Head{SessionID: id, SessionEpoch: epoch, Partitions: parts, Forgotten: forgotten}, x)
	if err != nil {
		t.Fatalf("Begin(%d, %d): %v", id, epoch, err)
	}
	return x
}

func finish(t *testing.T, x *Fetch, hw ...int64) []bool {
	t.Helper()
	res := make([]replica.FetchResult, len(x.Partitions))
	for i := range res {
		res[i].HighWatermark = hw[i]
	}
	told, err := x.Finish(res, make([]*replica.Partition, len(res)))
	if err != nil {
		t.Fatalf("Finish: %v", err)
	}
	keep := make([]bool, len(res))
	for _, i := range told {
		keep[i] = true
	}
	return keep
}

func TestSessionTellsOnlyNews(t *testing.T) {
	c := NewCache(Config{Slots: 10, Now: time.Now})
	x := begin(t, c, 0, protocol.InitialSessionEpoch, nil, part("a", 0, 5), part("a", 1, 6))
	if k := finish(t, x, 10, 20); !k[0] || !k[1] {
		t.Fatalf("a full answer left out partitions: %v", k)
	}
	id := x.SessionID()
	if id == protocol.NoSession {
		t.Fatal("no session was made")
	}
	x = begin(t, c, id, 1, nil)
	if len(x.Partitions) != 2 || x.Partitions[1].Offset != 6 {
		t.Fatalf("the session lost its partitions: %+v", x.Partitions)
	}
	if k := finish(t, x, 10, 21); k[0] || !k[1] {
		t.Fatalf("news of %v, want only the second partition", k)
	}
	// A changed partition keeps its position and the state that was last sent for it.
	x = begin(t, c, id, 2, nil, part("a", 1, 7))
	if x.Partitions[1].Offset != 7 {
		t.Fatalf("offset %d, want the changed 7", x.Partitions[1].Offset)
	}
	if k := finish(t, x, 10, 21); k[0] || k[1] {
		t.Fatalf("news of %v, want none", k)
	}
	// Forgotten partitions are not read; a session without any is closed.
	x = begin(t, c, id, 3, []Key{{Topic: "a", Partition: 0}})
	if len(x.Partitions) != 1 || x.Partitions[0].Partition != 1 {
		t.Fatalf("partitions %+v, want a-1 only", x.Partitions)
	}
	finish(t, x, 21)
	x = begin(t, c, id, 4, []Key{{Topic: "a", Partition: 1}})
	if len(x.Partitions) != 0 || x.SessionID() != protocol.NoSession || c.Len() != 0 {
		t.Fatalf("the empty session lives on: %d", c.Len())
	}
}

// TestFollowerToldAgain: a follower that sends a partition again has truncated its log or dropped an
// older response, so it has not taken the high watermark from that response.
func TestFollowerToldAgain(t *testing.T) {
	c := NewCache(Config{Slots: 10, Now: time.Now})
	x, id, told := new(Fetch), int32(0), false
	for epoch, offset := range []int64{4, 3, 3} {
		h := Head{SessionID: id, SessionEpoch: int32(epoch), Isolation: replica.ReadLogEnd, Partitions: []Partition{part("a", 0, offset)}}
		if err := c.Begin(&h, x); err != nil {
			t.Fatal(err)
		}
		told = finish(t, x, 3)[0]
		id = x.SessionID()
	}
	if !told {
		t.Error("the follower is not told the high watermark again")
	}
}

func TestSessionToldAgainAfterAnError(t *testing.T) {
	c := NewCache(Config{Slots: 10, Now: time.Now})
	x := begin(t, c, 0, protocol.InitialSessionEpoch, nil, part("a", 0, 0))
	finish(t, x, 10)
	x = begin(t, c, x.SessionID(), 1, nil)
	if told, err := x.Finish([]replica.FetchResult{replica.FailedFetch(protocol.Errorf(protocol.UnknownTopicOrPartition, "gone"))}, []*replica.Partition{nil}); err != nil || len(told) != 1 {
		t.Fatalf("an error was not told: %v, %v", told, err)
	}
	x = begin(t, c, x.SessionID(), 2, nil)
	if k := finish(t, x, 10); !k[0] {
		t.Fatal("the recovery was not told")
	}
}

func TestSessionErrors(t *testing.T) {
	c := NewCache(Config{Slots: 10, Now: time.Now})
	x := begin(t, c, 0, protocol.InitialSessionEpoch, nil, part("a", 0, 0))
	for _, tc := range []struct {
		id, epoch int32
		ids       bool
		want      protocol.ErrorCode
	}{
		{x.SessionID() ^ 1, 1, false, protocol.FetchSessionIDNotFound},
		{x.SessionID(), 2, false, protocol.InvalidFetchSessionEpoch},
		{x.SessionID(), 1, true, protocol.FetchSessionTopicIDError},
	} {
		if err := c.Begin(&Head{SessionID: tc.id, SessionEpoch: tc.epoch, UsesTopicID: tc.ids}, new(Fetch)); err == nil || err.Code != tc.want {
			t.Errorf("Begin(%+v) = %v, want %v", tc, err, tc.want)
		}
	}
}

// A delayed fetch must not respond from its session after the client has sent a newer request in it.
func TestSessionOvertaken(t *testing.T) {
	c := NewCache(Config{Slots: 10, Now: time.Now})
	x := begin(t, c, 0, protocol.InitialSessionEpoch, nil, part("a", 0, 0))
	finish(t, x, 1)
	slow := begin(t, c, x.SessionID(), 1, nil)
	begin(t, c, x.SessionID(), 2, nil, part("a", 0, 9))
	if slow.Partitions[0].Offset != 0 {
		t.Fatal("the waiting fetch saw the next one's offset")
	}
	if _, err := slow.Finish(make([]replica.FetchResult, 1), []*replica.Partition{nil}); err == nil || err.Code != protocol.InvalidFetchSessionEpoch {
		t.Fatalf("Finish = %v, want INVALID_FETCH_SESSION_EPOCH", err)
	}
}

func TestSessionCacheBound(t *testing.T) {
	clock := &manualClock{t: time.Unix(1000, 0)}
	c := NewCache(Config{Slots: 2, Now: clock.now})
	large := []Partition{part("d", 0, 0), part("d", 1, 0), part("d", 2, 0)}
	a := begin(t, c, 0, protocol.InitialSessionEpoch, nil, part("a", 0, 0), part("a", 1, 0)).SessionID()
	clock.t = clock.t.Add(time.Second)
	b := begin(t, c, 0, protocol.InitialSessionEpoch, nil, part("b", 0, 0), part("b", 1, 0)).SessionID()
	clock.t = clock.t.Add(sessionEvictionAge - time.Second)
	begin(t, c, a, 1, nil)
	begin(t, c, b, 1, nil)
	if x := begin(t, c, 0, protocol.InitialSessionEpoch, nil, large...); x.SessionID() != protocol.NoSession {
		t.Fatal("a session was given up that was not there for two minutes yet")
	}
	clock.t = clock.t.Add(time.Millisecond)
	if x := begin(t, c, 0, protocol.InitialSessionEpoch, nil, part("c", 0, 0)); x.SessionID() != protocol.NoSession {
		t.Fatal("a full cache of larger sessions made room for a smaller one")
	}
	// A larger session evicts a smaller one that is old enough.
	if x := begin(t, c, 0, protocol.InitialSessionEpoch, nil, large...); x.SessionID() == protocol.NoSession || c.sessions[a] != nil || c.sessions[b] == nil {
		t.Fatalf("session %d for the larger fetch in place of %d; %d sessions", x.SessionID(), a, c.Len())
	}
	// Any session can evict an idle one.
	clock.t = clock.t.Add(sessionEvictionAge + time.Second)
	if x := begin(t, c, 0, protocol.InitialSessionEpoch, nil, part("e", 0, 0)); x.SessionID() == protocol.NoSession || c.Len() != 2 {
		t.Fatalf("no session in place of an idle one; %d sessions", c.Len())
	}
}

func TestSessionRotatesPartitionsThatGaveData(t *testing.T) {
	c := NewCache(Config{Slots: 2, Now: time.Now})
	x := begin(t, c, 0, protocol.InitialSessionEpoch, nil, part("a", 0, 0), part("a", 1, 0))
	if _, err := x.Finish([]replica.FetchResult{{Range: new(engine.Range)}, {}}, make([]*replica.Partition, 2)); err != nil {
		t.Fatal(err)
	}
	x = begin(t, c, x.SessionID(), 1, nil)
	if x.Partitions[0].Partition != 1 {
		t.Fatal("the partition that gave data is still read first")
	}
}

// The number of partitions is limited too, per session and in total.
func TestSessionPartitions(t *testing.T) {
	c := NewCache(Config{Slots: 1000, Now: time.Now})
	many := func(n int) []Partition {
		parts := make([]Partition, n)
		for i := range parts {
			parts[i] = part("a", int32(i), 0)
		}
		return parts
	}
	if x := begin(t, c, 0, protocol.InitialSessionEpoch, nil, many(maxSessionPartitions+1)...); x.SessionID() != protocol.NoSession || len(x.Partitions) != maxSessionPartitions+1 {
		t.Errorf("session %d of %d partitions", x.SessionID(), len(x.Partitions))
	}
	largest := many(maxSessionPartitions)
	var last *Fetch
	for range maxCachedPartitions / maxSessionPartitions {
		if last = begin(t, c, 0, protocol.InitialSessionEpoch, nil, largest...); last.SessionID() == protocol.NoSession {
			t.Fatalf("no session, with %d", c.Len())
		}
	}
	if x := begin(t, c, 0, protocol.InitialSessionEpoch, nil, part("b", 0, 0)); x.SessionID() != protocol.NoSession {
		t.Error("a session beside those that fill the cache")
	}
	if n := c.Len(); n != maxCachedPartitions/maxSessionPartitions {
		t.Errorf("%d sessions after one found no place", n)
	}
	// A session that grows past the limit is closed, which frees its slot.
	if err := c.Begin(&Head{SessionID: last.SessionID(), SessionEpoch: 1, Partitions: []Partition{part("b", 0, 0)}}, new(Fetch)); err == nil || err.Code != protocol.FetchSessionIDNotFound {
		t.Errorf("a session that grows: %v", err)
	}
	if x := begin(t, c, 0, protocol.InitialSessionEpoch, nil, part("b", 0, 0)); x.SessionID() == protocol.NoSession {
		t.Error("the place is not free")
	}
	for id := range c.sessions {
		c.Close(id)
	}
	if c.parts != 0 {
		t.Errorf("%d partitions left", c.parts)
	}
}
