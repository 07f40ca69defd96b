package session

import (
	"strings"
	"testing"
	"time"

	"kserver/cluster/replica"
	"kserver/protocol"
)

func partitionsOf(topic string, n int) []Partition {
	parts := make([]Partition, n)
	for i := range parts {
		parts[i] = part(topic, int32(i), 0)
	}
	return parts
}

// Clients that claim to be followers get a bounded amount of memory, and the newest session is kept.
func TestFollowerSessionsAreBounded(t *testing.T) {
	now := time.Unix(0, 0)
	c := NewCache(Config{Slots: 10, Now: func() time.Time { now = now.Add(time.Millisecond); return now }})
	open := func(n int) int32 {
		x := new(Fetch)
		if err := c.Begin(&Head{Isolation: replica.ReadLogEnd, Partitions: partitionsOf("a", n)}, x); err != nil {
			t.Fatal(err)
		}
		return x.SessionID()
	}
	for range 8 {
		if open(20_000) == protocol.NoSession {
			t.Fatal("no session")
		}
	}
	if c.Len() > 2 {
		t.Errorf("%d sessions of 20,000 partitions", c.Len())
	}
	grow := &Head{SessionID: open(30_000), SessionEpoch: 1, Isolation: replica.ReadLogEnd, Partitions: partitionsOf("b", 30_000)}
	if c.Begin(grow, new(Fetch)) == nil {
		t.Error("a session has grown beyond the bound")
	}
	if open(60_000) != protocol.NoSession {
		t.Error("a session beyond the bound")
	}
}

func TestSessionsKeepNoLongNames(t *testing.T) {
	c, long := NewCache(Config{Slots: 10, Now: time.Now}), part(strings.Repeat("t", 30_000), 0, 0)
	if begin(t, c, 0, protocol.InitialSessionEpoch, nil, long).SessionID() != protocol.NoSession {
		t.Error("a new session has the name")
	}
	id := begin(t, c, 0, protocol.InitialSessionEpoch, nil, part("a", 0, 0)).SessionID()
	if c.Begin(&Head{SessionID: id, SessionEpoch: 1, Partitions: []Partition{long}}, new(Fetch)) == nil || c.Len() != 0 {
		t.Error("the name was added to a session")
	}
}

// The cache counts only a session's current partitions, so the memory of forgotten ones must be freed.
func TestSessionFreesForgottenPartitions(t *testing.T) {
	c, parts := NewCache(Config{Slots: 10, Now: time.Now}), partitionsOf("a", 1000)
	id := begin(t, c, 0, protocol.InitialSessionEpoch, nil, parts...).SessionID()
	var forgotten []Key
	for _, p := range parts[1:] {
		forgotten = append(forgotten, p.Key)
	}
	if x := begin(t, c, id, 1, forgotten); len(x.Partitions) != 1 || cap(x.session.toRead) > 10 {
		t.Errorf("%d partitions, and room for %d", len(x.Partitions), cap(x.session.toRead))
	}
}
