// Package usage counts the recent load of each client, for kserver top, and the total load of each user.
//
// Each event loop has its own Table, which no other goroutine touches, so counting needs no lock. A Table
// has a fixed size, so counting allocates nothing. It is a set-associative cache with the replacement rule
// of the Space-Saving algorithm (Metwally et al., 2005): a new row replaces the lightest row of its set,
// and inherits its weight. A flood of new client ids therefore cannot displace a heavy client. The counts
// of a replaced row move to a sum for its user and address, or for its topic, and those of a replaced sum to the row
// operations.UsageOthers: no client is overstated, and totals are exact.
package usage

import (
	"hash/maphash"
	"net/netip"
	"strings"
	"time"

	"kserver/protocol/operations"
)

const (
	// A Table has sets*ways rows of clients, and sumSets*ways rows of sums.
	sets, sumSets, ways = 128, 32, 16
	// requestWeight is the weight of a request, in addition to its bytes.
	requestWeight = 1024
	// maxTopicBytes is the length of the longest valid topic name.
	maxTopicBytes = 249
)

// Client identifies the sender of a request.
type Client struct {
	User, ID, Software, Version string
	Address                     netip.Addr
}

// Counts is an amount of load. See operations.UsageRow.
type Counts struct {
	BytesIn, BytesOut, BytesOutNoRack int64
	Requests, Errors                  int32
	Throttled                         time.Duration
	Batches                           Batches
}

func (c *Counts) weight() uint64 {
	return uint64(c.BytesIn + c.BytesOut + int64(c.Requests)*requestWeight)
}

func (c *Counts) add(d Counts) {
	c.BytesIn += d.BytesIn
	c.BytesOut += d.BytesOut
	c.BytesOutNoRack += d.BytesOutNoRack
	c.Requests += d.Requests
	c.Errors += d.Errors
	c.Throttled += d.Throttled
	c.Batches.add(d.Batches)
}

// window holds the counts of the current second and of the complete seconds before it.
type window [operations.UsageSeconds + 1]struct {
	second int64
	Counts
}

// add ignores a second that has left the window.
func (w *window) add(second int64, c Counts) {
	slot := &w[second%int64(len(w))]
	if slot.second < second {
		slot.second, slot.Counts = second, Counts{}
	}
	if slot.second == second {
		slot.add(c)
	}
}

// rates returns the average of the complete seconds before now. ok is false if there was no load.
func (w *window) rates(now int64) (r operations.UsageRow, ok bool) {
	const n = operations.UsageSeconds
	var c Counts
	for i := range w {
		if age := now - w[i].second; age >= 1 && age <= n {
			c.add(w[i].Counts)
		}
	}
	return operations.UsageRow{
		BytesIn: float64(c.BytesIn) / n, BytesOut: float64(c.BytesOut) / n, Requests: float64(c.Requests) / n,
		Errors: float64(c.Errors) / n, Throttled: c.Throttled.Seconds() * 1000 / n, BytesOutNoRack: float64(c.BytesOutNoRack) / n,
		Batches: c.Batches.rates(),
	}, c != Counts{}
}

// name is a copy of the beginning of a text that a client chose, and that may be very long.
type name struct {
	bytes  [120]byte
	length int // of the whole text
}

func (n *name) set(text string) {
	copy(n.bytes[:], text)
	n.length = len(text)
}

func (n *name) String() string {
	if n.length > len(n.bytes) {
		return string(n.bytes[:]) + "…"
	}
	return string(n.bytes[:n.length])
}

// row is the load of a client, in total or on one topic.
type row struct {
	window
	user, topic           string
	address               netip.Addr
	id, software, version name
	throttledUntil        int64 // the second in which the last throttle time ends
}

// Table holds the load of the connections of one event loop. It is not safe for concurrent use.
type Table struct {
	now    func() time.Time
	began  time.Time
	second int64 // since began
	seed   maphash.Seed
	users  *Users

	// keys holds the hash of each row's client and topic. Weights are halved every second.
	keys, weights [sets + sumSets][ways]uint64
	rows          [sets + sumSets][ways]row
	// otherClients and otherTopics hold the counts of replaced rows, without and with a topic.
	otherClients, otherTopics window
}

// NewTable returns an empty Table that also counts in users. now must not go backwards.
func NewTable(now func() time.Time, users *Users) *Table {
	return &Table{now: now, began: now(), seed: maphash.MakeSeed(), users: users}
}

// advance moves the table to the current second.
func (t *Table) advance() {
	passed := int64(t.now().Sub(t.began)/time.Second) - t.second
	if passed <= 0 {
		return
	}
	t.second += passed
	for set := range t.weights {
		for way := range ways {
			t.weights[set][way] >>= passed
		}
	}
}

// find returns the place of the row with a key in a set. It replaces the lightest row of the set if there is none.
func (t *Table) find(set int, key uint64, c *Client, topic string) (way int) {
	for i := range ways {
		if t.keys[set][i] == key {
			return i
		}
		if t.weights[set][i] < t.weights[set][way] {
			way = i
		}
	}
	r := &t.rows[set][way]
	if t.keys[set][way] != 0 {
		t.fold(r, set < sets)
	}
	t.keys[set][way] = key
	*r = row{user: c.User, topic: topic, address: c.Address}
	r.id.set(c.ID)
	r.software.set(c.Software)
	r.version.set(c.Version)
	return way
}

// fold moves the counts of a row that is replaced: those of a client to a sum, and those of a sum to the others.
func (t *Table) fold(r *row, isClient bool) {
	into, weight, c := &t.otherClients, new(uint64), Client{User: r.user, ID: operations.UsageOthers, Address: r.address}
	if r.topic != "" {
		into, c.User, c.Address = &t.otherTopics, operations.UsageOthers, netip.Addr{}
	}
	if isClient {
		key := t.hash(&c)*31 + maphash.String(t.seed, r.topic)
		set := sets + int(key%sumSets)
		way := t.find(set, key, &c, r.topic)
		into, weight = &t.rows[set][way].window, &t.weights[set][way]
	}
	for i := range r.window {
		into.add(r.window[i].second, r.window[i].Counts)
		*weight += r.window[i].weight()
	}
}

func (t *Table) hash(c *Client) uint64 {
	hash := maphash.Comparable(t.seed, c.Address.As16())
	for _, text := range [...]string{c.User, c.ID, c.Software, c.Version} {
		hash = hash*31 + maphash.String(t.seed, text)
	}
	return hash
}

// Rows returns the rows that had load in the last operations.UsageSeconds complete seconds, or
// are throttled now.
func (t *Table) Rows() (rows []operations.UsageRow) {
	t.advance()
	for set := range t.rows {
		for way := range ways {
			r := &t.rows[set][way]
			out, ok := r.rates(t.second)
			if r.throttledUntil > t.second { // it may have been silent for the whole window
				out.Throttled, ok = 1000, true
			}
			if ok {
				out.User, out.Client, out.Address, out.Topic = r.user, r.id.String(), r.address.Unmap().String(), r.topic
				if !r.address.IsValid() {
					out.Address = operations.UsageOthers
				}
				out.Software = strings.TrimSpace(r.software.String() + " " + r.version.String())
				rows = append(rows, out)
			}
		}
	}
	const others = operations.UsageOthers
	for topic, w := range map[string]*window{"": &t.otherClients, others: &t.otherTopics} {
		if out, ok := w.rates(t.second); ok {
			out.User, out.Client, out.Address, out.Topic = others, others, others, topic
			rows = append(rows, out)
		}
	}
	return rows
}

// Meter counts the load of one connection in a Table. The zero value counts nothing.
type Meter struct {
	Table *Table
	// client is the sender of the last request, and hash its hash. It rarely changes.
	client    Client
	hash      uint64
	throttled *row // the last row that this connection has to wait for, or nil
	// user holds the totals of client.User, which include the throttle time up to pausedUntil.
	user        *totals
	pausedUntil time.Time
	produced    time.Time // of the last Produce request
}

// Add counts load of a client on a topic, or in total if topic is "". The table keeps topic and c.User.
func (m *Meter) Add(c Client, topic string, counts Counts) {
	t := m.Table
	if t == nil || len(topic) > maxTopicBytes {
		return
	}
	if c != m.client || m.user == nil {
		if c.User != m.client.User || m.user == nil {
			m.user = t.users.of(c.User, t)
		}
		m.client, m.hash = c, t.hash(&c)
	}
	if topic == "" {
		m.countUser(counts)
	}
	t.advance()
	key := m.hash*31 + maphash.String(t.seed, topic)
	set := int(key % sets)
	way := t.find(set, key, &c, topic)
	t.weights[set][way] += counts.weight()
	r := &t.rows[set][way]
	if r.add(t.second, counts); counts.Throttled >= time.Second && topic == "" {
		r.throttledUntil, m.throttled = max(r.throttledUntil, t.second+int64(counts.Throttled/time.Second)), r
	}
}

// Close ends the wait of a connection that was throttled.
func (m *Meter) Close() {
	if m.throttled != nil {
		m.throttled.throttledUntil = 0
	}
}
