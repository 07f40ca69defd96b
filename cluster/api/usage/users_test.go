package usage

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kserver/protocol/operations"
)

// Users keep their totals across loops and through a flood of other names.
func TestUsersAreBounded(t *testing.T) {
	m, _ := newMeter()
	users, one := m.Table.users, Counts{BytesIn: 1}
	for _, name := range []string{"alice", "\xff", strings.Repeat("x", maxUserBytes+1)} {
		m.Add(Client{User: name}, "", one)
		m.Add(Client{User: name}, "topic", one) // the same bytes
	}
	if got := users.Totals(); len(got) != 2 {
		t.Errorf("names that are unfit for a label: %v", got)
	}
	for i := range 2 * maxUsers {
		m.Add(Client{User: fmt.Sprint(i)}, "", one)
	}
	(&Meter{Table: NewTable(time.Now, users)}).Add(Client{User: "alice"}, "", one)
	got := users.Totals()
	if others := got[operations.UsageOthers]; len(got) != maxUsers+1 || got["alice"].BytesIn != 2 || others.BytesIn != maxUsers+3 {
		t.Errorf("%d users; alice %v, others %v", len(got), got["alice"], others)
	}
}

func TestOverlappingThrottleCountsOnce(t *testing.T) {
	m, now := newMeter()
	for _, seconds := range []time.Duration{10, 12, 5} {
		m.Add(client("c"), "", Counts{Throttled: seconds * time.Second})
	}
	*now = now.Add(time.Hour)
	m.Add(client("c"), "", Counts{Throttled: time.Second})
	if got := m.Table.users.Totals()["alice"].Throttled; got != 13*time.Second {
		t.Error(got)
	}
}
