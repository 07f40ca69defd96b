package audit

import (
	"encoding/json"
	"sync"
	"time"

	"kserver/internal/clock"
)

// The kinds of events.
const (
	Login   = "login"
	Refusal = "refusal"
	Change  = "change"
)

// Event is what happened: who asked for what, from where, and what came of it. Two events are equal when all fields are.
type Event struct {
	Event     string `json:"event"`
	Principal string `json:"principal"`
	Address   string `json:"address"`
	Listener  string `json:"listener,omitempty"`
	// Request is the name of the API, and Mechanism that of the login.
	Request   string `json:"request,omitempty"`
	Mechanism string `json:"mechanism,omitempty"`
	// Operation is what the client wanted to do with Resource, or what it changed.
	Operation string `json:"operation,omitempty"`
	Resource  string `json:"resource,omitempty"`
	// Result is the name of Kafka's error code, NONE for a success.
	Result string `json:"result"`
}

// room is how much of a capacity the event may use. Any client can cause failures at will, so they leave
// a quarter of it to successes.
func (e *Event) room(capacity int) int {
	if e.Result == "NONE" {
		return capacity
	}
	return capacity * 3 / 4
}

// line is an event as it is written.
type line struct {
	Time time.Time `json:"time"`
	Event
	// Repeated is how often the same has happened since the last line about it.
	Repeated int `json:"repeated,omitempty"`
	// Missing is how many events no line tells of, since the last line.
	Missing int `json:"missing,omitempty"`
}

const (
	interval  = time.Minute // in which equal events are counted together
	mostKinds = 4096        // different events in an interval
	mostLines = 1024        // that wait to be written
)

// Log writes events. A nil Log writes none. All methods may be called from any goroutine.
type Log struct {
	clock clock.Clock
	lines chan []byte
	ended chan struct{}

	mu      sync.Mutex
	closed  bool
	recent  map[Event]int // how often since the line about it
	missing int
	stop    func() // of the timer that ends the interval; nil when nothing is recent
}

// New makes a log. write gets one line after the other, each with its newline, from one goroutine.
func New(c clock.Clock, write func([]byte)) *Log {
	l := &Log{clock: c, lines: make(chan []byte, mostLines), ended: make(chan struct{}), recent: make(map[Event]int)}
	go func() {
		defer close(l.ended)
		for b := range l.lines {
			write(b)
		}
	}()
	return l
}

// Record writes an event down, or counts it.
func (l *Log) Record(e Event) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return
	}
	_, known := l.recent[e]
	switch {
	case known:
		l.recent[e]++
		return
	case len(l.recent) >= e.room(mostKinds):
		l.missing++
		return
	}
	l.recent[e] = 0
	if l.stop == nil {
		l.stop = l.clock.AfterFunc(interval, l.tell)
	}
	l.write(e, 0)
}

// tell ends the interval: it writes how often events were repeated.
func (l *Log) tell() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return
	}
	l.stop = nil
	l.forget()
}

func (l *Log) forget() {
	for e, n := range l.recent {
		if n > 0 {
			l.write(e, n)
		}
	}
	clear(l.recent)
}

// write puts a line into the queue.
func (l *Log) write(e Event, repeated int) {
	if len(l.lines) >= e.room(mostLines) {
		l.missing += 1 + repeated
		return
	}
	b, err := json.Marshal(line{l.clock.Now().UTC(), e, repeated, l.missing})
	if err != nil {
		panic("audit: " + err.Error()) // strings and numbers only
	}
	l.lines <- append(b, '\n') // does not block: every sender holds l.mu
	l.missing = 0
}

// Close returns when all lines are written.
func (l *Log) Close() {
	if l == nil {
		return
	}
	l.mu.Lock()
	if !l.closed {
		if l.stop != nil {
			l.stop()
		}
		l.forget()
		l.closed = true
		close(l.lines)
	}
	l.mu.Unlock()
	<-l.ended
}
