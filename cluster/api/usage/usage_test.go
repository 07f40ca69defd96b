package usage

import (
	"fmt"
	"go/build"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"kserver/internal/testkit/heaptest"
	"kserver/protocol/operations"
)

// newMeter returns a meter whose clock the test sets.
func newMeter() (*Meter, *time.Time) {
	now := time.Unix(1e9, 0)
	return &Meter{Table: NewTable(func() time.Time { return now }, new(Users))}, &now
}

func client(id string) Client {
	return Client{User: "alice", ID: id, Software: "lib", Version: "1.0", Address: netip.MustParseAddr("::ffff:10.0.0.1")}
}

// A client's true rate shows within five seconds of its start, whenever that is, and ends after it stops.
func TestRates(t *testing.T) {
	for _, start := range []time.Duration{0, time.Millisecond, 999 * time.Millisecond, time.Hour} {
		m, now := newMeter()
		*now = now.Add(start)
		for range 500 {
			for i := range 199 {
				m.Add(client(fmt.Sprint("light-", i)), "", Counts{BytesIn: 100, Requests: 1})
			}
			m.Add(client("heavy"), "", Counts{BytesIn: 10_000, BytesOut: 50, Requests: 1, Errors: 1, Throttled: time.Millisecond})
			*now = now.Add(10 * time.Millisecond)
		}
		want := operations.UsageRow{
			User: "alice", Client: "heavy", Address: "10.0.0.1", Software: "lib 1.0",
			BytesIn: 1e6, BytesOut: 5000, Requests: 100, Errors: 100, Throttled: 100,
		}
		if rows := m.Table.Rows(); len(rows) != 200 || !slices.Contains(rows, want) {
			t.Errorf("start after %s: %d rows, without %+v", start, len(rows), want)
		}
		if *now = now.Add(5 * time.Second); len(m.Table.Rows()) > 0 {
			t.Error("idle clients have load")
		}
	}
}

func TestThrottledClientStaysVisible(t *testing.T) {
	m, now := newMeter()
	m.Add(client("a"), "", Counts{Requests: 1, Throttled: time.Minute})
	if *now = now.Add(30 * time.Second); len(m.Table.Rows()) != 1 || m.Table.Rows()[0].Throttled != 1000 {
		t.Errorf("while it waits: %+v", m.Table.Rows())
	}
	if *now = now.Add(30 * time.Second); len(m.Table.Rows()) != 0 {
		t.Errorf("afterwards: %+v", m.Table.Rows())
	}
	m.Add(client("a"), "", Counts{Requests: 1, Throttled: time.Minute})
	m.Close()
	if *now = now.Add(30 * time.Second); len(m.Table.Rows()) != 0 {
		t.Errorf("after its connection has closed: %+v", m.Table.Rows())
	}
}

// A million client ids take no memory, lose no load, and do not displace a client that comes after them,
// although each of its requests is as small as theirs.
func TestMillionClients(t *testing.T) {
	m, now := newMeter()
	before := heaptest.InUse()
	c, padding := client(""), strings.Repeat("x", 30_000)
	for i := range 1_000_000 {
		if c.ID = fmt.Sprint(i); i >= 999_000 {
			c.ID += padding
		}
		m.Add(c, "", Counts{BytesIn: 4, Requests: 1})
		if i >= 500_000 && i%500 == 0 {
			m.Add(client("busy"), "", Counts{BytesIn: 4, Requests: 1})
		}
	}
	if grown := heaptest.InUse() - before; grown > 1<<20 {
		t.Errorf("the heap grew by %d bytes", grown)
	}
	*now = now.Add(time.Second)
	var total, busy float64
	for _, r := range m.Table.Rows() {
		if total += r.BytesIn; r.Client == "busy" {
			busy = r.BytesIn
		}
		if r.User != "alice" {
			t.Errorf("the user of this load is lost: %+v", r)
		}
	}
	if total != 1_001_000 || busy < 980 || busy > 1000 {
		t.Errorf("%v bytes per second in total, %v of the busy client", total, busy)
	}
}

// Counting allocates nothing, even for a new client in a new second, and takes no lock once the connection has a user.
// TestProduceDoesNotAllocate in package cluster covers the whole path of a request.
func TestCost(t *testing.T) {
	m, now := newMeter()
	var clients []Client
	for i := range 5000 {
		clients = append(clients, client(fmt.Sprint(i)))
	}
	m.Add(clients[0], "", Counts{})
	m.Table.users.mu.Lock() // the package's only lock
	defer m.Table.users.mu.Unlock()
	if n := testing.AllocsPerRun(5, func() {
		*now = now.Add(time.Second)
		for _, c := range clients {
			m.Add(c, "topic", Counts{Requests: 1})
			m.Add(c, "", Counts{Requests: 1, Throttled: 1})
		}
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
	p, err := build.ImportDir(".", 0)
	p.Imports = slices.DeleteFunc(p.Imports, func(path string) bool {
		return len(p.ImportPos[path]) == 1 && p.ImportPos[path][0].Filename == "users.go"
	})
	want := []string{"hash/maphash", "kserver/protocol/operations", "kserver/protocol/recordbatch", "net/netip", "strings", "time"}
	if !slices.Equal(p.Imports, want) {
		t.Errorf("the package imports %v (%v); only %v are known to take no lock", p.Imports, err, want)
	}
}

func TestBackToBack(t *testing.T) {
	m, now := newMeter()
	for i, c := range []struct {
		gap  time.Duration
		want bool
	}{{0, false}, {time.Millisecond, true}, {operations.BackToBackGap, false}, {0, true}} {
		*now = now.Add(c.gap)
		if got := m.Produced(); got != c.want {
			t.Errorf("request %d, after %v: %v", i, c.gap, got)
		}
	}
}
