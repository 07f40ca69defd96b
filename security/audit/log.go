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

// Event describes a request: its user, origin and result. Events are identical if all fields are
// equal.
type Event struct {
	Event     string `json:"event"`
	Principal string `json:"principal"`
	// Groups is the array of the principal's groups, if it has any. Only a login has all of a long list, or a flood would fill the file.
	Groups   JSON   `json:"groups,omitempty"`
	Address  string `json:"address"`
	Listener string `json:"listener,omitempty"`
	// Request is the API name, and Mechanism is the authentication mechanism.
	Request   string `json:"request,omitempty"`
	Mechanism string `json:"mechanism,omitempty"`
	// Operation is what the client wanted to do with Resource, or what it changed.
	Operation string `json:"operation,omitempty"`
	Resource  string `json:"resource,omitempty"`
	// Values has the values that a change asks for, without secrets.
	Values string `json:"values,omitempty"`
	// OldOffsets has the offsets that a group had before a change, as lines of topic,partition,offset.
	OldOffsets string `json:"old_offsets,omitempty"`
	// Result is the name of Kafka's error code, NONE for a success.
	Result string `json:"result"`
}

// JSON is a value that is already encoded. Unlike a slice, it lets events be compared.
type JSON string

// MarshalJSON implements json.Marshaler.
func (j JSON) MarshalJSON() ([]byte, error) { return []byte(j), nil }

// UnmarshalJSON implements json.Unmarshaler.
func (j *JSON) UnmarshalJSON(text []byte) error {
	*j = JSON(text)
	return nil
}

// allowance returns how much of a capacity the event may use. Any client can cause failures at will,
// Kafka Streams deletes records all the time, and a consumer may keep rewinding, so a quarter is reserved for the other successes.
func (e *Event) allowance(capacity int) int {
	if e.Result == "NONE" && e.Request != "DeleteRecords" && e.Request != "OffsetCommit" {
		return capacity
	}
	return capacity * 3 / 4
}

// line is an event as it is written.
type line struct {
	Time time.Time `json:"time"`
	Event
	// Repeated is the number of identical events since the last line for this event.
	Repeated int `json:"repeated,omitempty"`
	// Missing is the number of events dropped since the last line.
	Missing int `json:"missing,omitempty"`
}

const (
	interval          = time.Minute // window in which identical events are aggregated
	maxDistinctEvents = 4096        // distinct events per interval
	maxQueuedLines    = 1024        // lines waiting to be written
)

// Log writes events. A nil Log writes none. All methods may be called from any goroutine.
type Log struct {
	clock clock.Clock
	lines chan []byte
	ended chan struct{}

	mu      sync.Mutex
	closed  bool
	recent  map[Event]int // repeats since the event's last line
	missing int
	stop    func() // stops the timer that ends the interval; nil if recent is empty
}

// New creates a Log. One goroutine calls write for each line, including its newline.
func New(c clock.Clock, write func([]byte)) *Log {
	l := &Log{clock: c, lines: make(chan []byte, maxQueuedLines), ended: make(chan struct{}), recent: make(map[Event]int)}
	go func() {
		defer close(l.ended)
		for b := range l.lines {
			write(b)
		}
	}()
	return l
}

// Record writes an event, or counts it if it is a repeat.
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
	case len(l.recent) >= e.allowance(maxDistinctEvents):
		l.missing++
		return
	}
	l.recent[e] = 0
	if l.stop == nil {
		l.stop = l.clock.AfterFunc(interval, l.flushRepeats)
	}
	l.write(e, 0)
}

// flushRepeats ends the interval and writes the repeat counts.
func (l *Log) flushRepeats() {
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
	if len(l.lines) >= e.allowance(maxQueuedLines) {
		l.missing += 1 + repeated
		return
	}
	b, err := json.Marshal(line{l.clock.Now().UTC(), e, repeated, l.missing})
	if err != nil {
		panic("audit: " + err.Error()) // cannot happen: a line holds only strings and numbers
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
