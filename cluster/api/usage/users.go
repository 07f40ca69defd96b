package usage

import (
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"kserver/protocol/operations"
)

// The first maxUsers users whose names have at most maxUserBytes are counted by name, and the rest as
// operations.UsageOthers. A user keeps its place, so no total ever decreases.
const maxUsers, maxUserBytes = 1000, 256

// Users holds the load of each user since the broker started. The zero value is ready, and safe for concurrent use.
type Users struct {
	mu     sync.Mutex
	byName map[string]map[*Table]*totals
}

// totals is the load of a user on one event loop. Only that loop writes it.
type totals struct {
	bytesIn, bytesOut, throttled atomic.Int64
	_                            [40]byte // fills the cache line
}

// of returns the totals of a user on the loop of a table. A connection calls it only when its user changes.
func (u *Users) of(name string, t *Table) *totals {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.byName == nil {
		u.byName = map[string]map[*Table]*totals{operations.UsageOthers: {}}
	}
	switch {
	case u.byName[name] != nil:
	case len(u.byName) > maxUsers || len(name) > maxUserBytes || !utf8.ValidString(name): // a label must be UTF-8
		name = operations.UsageOthers
	default:
		u.byName[name] = map[*Table]*totals{}
	}
	loops := u.byName[name]
	if loops[t] == nil {
		loops[t] = new(totals)
	}
	return loops[t]
}

// Totals returns the load of each user.
func (u *Users) Totals() map[string]operations.UserTotals {
	u.mu.Lock()
	defer u.mu.Unlock()
	all := make(map[string]operations.UserTotals, len(u.byName))
	for name, loops := range u.byName {
		var sum operations.UserTotals
		for _, t := range loops {
			sum.BytesIn += t.bytesIn.Load()
			sum.BytesOut += t.bytesOut.Load()
			sum.Throttled += time.Duration(t.throttled.Load())
		}
		all[name] = sum
	}
	return all
}

// countUser adds a request to the totals of the connection's user. The throttle times of pipelined requests
// overlap, so each counts only as far as it extends the pause.
func (m *Meter) countUser(c Counts) {
	m.user.bytesIn.Add(c.BytesIn)
	m.user.bytesOut.Add(c.BytesOut)
	if c.Throttled == 0 {
		return
	}
	if until := m.Table.now().Add(c.Throttled); until.After(m.pausedUntil) {
		m.user.throttled.Add(int64(min(c.Throttled, until.Sub(m.pausedUntil))))
		m.pausedUntil = until
	}
}
