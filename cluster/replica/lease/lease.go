// Package lease keeps a broker's lease from the controller, and what replication tells it about the other brokers.
//
// A leader acknowledges acks=1 by itself only while it holds the lease. Without the lease it may have been replaced, so it
// acknowledges only what every possible successor has. When the lease has lapsed for longer than an election of the controller
// takes, the [Contacts] tell it which brokers may lead in its place. cluster/LEADERSHIP.md has the protocol.
//
// The package knows no partition. All methods may be called concurrently, and none blocks.
package lease

import (
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/internal/clock"
	"kserver/internal/planted"
)

const (
	// lapseReviewInterval is how often a broker without a lease checks whether its followers still fetch.
	lapseReviewInterval = 500 * time.Millisecond
	// lapseGraceReviews is how many reviews pass before it refuses clients. An election of the controller takes less time.
	lapseGraceReviews = 3
	// acksOneMemory is how long a write with acks=1 suggests that more will come.
	acksOneMemory = 10 * time.Minute
)

// Config configures a Lease.
type Config struct {
	NodeID int32
	Clock  clock.Clock
	Logger *slog.Logger
	// Image returns the metadata that requests see, and Latest the newest committed metadata.
	Image, Latest func() *metadata.MetadataImage
	// Peers sends pings to the brokers whose addresses Nodes returns.
	Peers peer.Client
	Nodes func(id int32) (peer.Node, bool)
	// Regained is called when the lease applies again, and Deserted when the Absence gives more reason to think that other
	// brokers lead. Both run on a timer of Clock.
	Regained func()
	Deserted func(*Absence)
	// Leaders counts the partitions that this broker leads.
	Leaders func() int
}

// Lease is a broker's lease. A broker without a controller never calls Set, and always holds it.
type Lease struct {
	cfg      Config
	contacts Contacts
	status   atomic.Pointer[status] // requests read it without a lock

	mu         sync.Mutex // orders the changes of status
	acksOneAt  time.Time
	stopReview func()
}

// status is the state of a Lease. It is replaced, never changed.
type status struct {
	// term counts the leases that Set has begun, and end is that of the last one.
	term int
	end  time.Time
	// unannounced is set while the controller does not know that this broker takes acks=1, and would not wait long for it.
	unannounced bool
	// surrendered is set when the broker begins to shut down, and closed when it has.
	surrendered, closed bool
	// acksOne is set by TookAcksOne, and cleared by TakesAcksOne.
	acksOne bool
	// absence is the result of the last review, from the end of the grace period until the next lease, or else nil.
	absence *Absence
}

// New returns a Lease that is held until the first call of Set.
func New(cfg Config) *Lease {
	l := &Lease{cfg: cfg}
	l.contacts.lease = l
	l.status.Store(&status{})
	return l
}

// Contacts returns what this broker knows about the others.
func (l *Lease) Contacts() *Contacts { return &l.contacts }

// change replaces the status with an edited copy, and returns the previous one. edit runs with mu held.
func (l *Lease) change(edit func(*status)) (before status) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before = *l.status.Load()
	next := before
	edit(&next)
	l.status.Store(&next)
	return before
}

// Held reports whether the controller will not replace this broker now.
func (l *Lease) Held() bool {
	s := l.status.Load()
	valid := s.term == 0 || (l.cfg.Clock.Now().Before(s.end) && !s.unannounced)
	return !s.surrendered && (valid || planted.Is(planted.LeaseIgnored))
}

// Set sets the time until which the controller does not replace this broker.
func (l *Lease) Set(end time.Time) {
	var lapsed, begun bool
	before := l.change(func(s *status) {
		now := l.cfg.Clock.Now()
		lapsed = s.term > 0 && !now.Before(s.end)
		if begun = !lapsed || now.Before(end); !begun { // the reviews of the last lease continue
			return
		}
		if l.stopReview != nil {
			l.stopReview()
		}
		term := s.term + 1
		s.term, s.end, s.absence = term, end, nil
		l.stopReview = l.cfg.Clock.AfterFunc(max(0, end.Sub(now)), func() { l.reviewLapse(term, 0) })
	})
	if begun && before.absence != nil {
		l.cfg.Logger.Info("this broker has a lease from the controller")
	}
	if begun && lapsed {
		l.cfg.Clock.AfterFunc(0, l.cfg.Regained)
	}
}

// SetAnnounced says whether the controller knows the result of TakesAcksOne to be true.
func (l *Lease) SetAnnounced(known bool) {
	if before := l.change(func(s *status) { s.unannounced = !known }); before.unannounced && known {
		l.cfg.Clock.AfterFunc(0, l.cfg.Regained)
	}
}

// TookAcksOne records a write with acks=0 or acks=1 to a replicated partition.
func (l *Lease) TookAcksOne() {
	if !l.status.Load().acksOne {
		l.change(func(s *status) { s.acksOne = true })
	}
}

// TakesAcksOne reports whether TookAcksOne was called recently.
func (l *Lease) TakesAcksOne() (recently bool) {
	now := l.cfg.Clock.Now()
	l.change(func(s *status) {
		if s.acksOne {
			s.acksOne, l.acksOneAt = false, now
		}
		recently = now.Sub(l.acksOneAt) < acksOneMemory
	})
	return recently
}

// Surrender gives up the lease for good, before a shutdown.
func (l *Lease) Surrender() { l.change(func(s *status) { s.surrendered = true }) }

// Surrendered reports whether Surrender was called.
func (l *Lease) Surrendered() bool { return l.status.Load().surrendered }

// Close ends the lease and its timer.
func (l *Lease) Close() {
	l.change(func(s *status) { s.closed = true })
	l.Set(time.Time{})
}

// Absence returns what a broker knows that has had no lease for longer than an election of the controller takes, or else nil.
func (l *Lease) Absence() *Absence { return l.status.Load().absence }

// Lapsed reports whether there is an Absence.
func (l *Lease) Lapsed() bool { return l.Absence() != nil }

// IsDown reports whether the lease has lapsed, and a broker is down. One that is only silent may still fetch.
func (l *Lease) IsDown(broker int32) bool {
	absent := l.Absence()
	return absent != nil && slices.Contains(absent.Gone, broker) && !slices.Contains(absent.MayLead, broker)
}

// reviewLapse runs repeatedly from the end of a lease until the next begins. It counts its runs and not the time, so
// that a process that was paused does not blame its followers.
func (l *Lease) reviewLapse(term, reviews int) {
	if l.status.Load().closed {
		return
	}
	var absent Absence
	if reviews > 0 {
		absent = l.contacts.absentBrokers()
	}
	if applied, latest := l.cfg.Image().Version, l.cfg.Latest().Version; latest > applied {
		absent.Unapplied = latest
	}
	overdue := reviews >= lapseGraceReviews
	before := l.change(func(s *status) {
		if s.term != term {
			return
		}
		l.stopReview = l.cfg.Clock.AfterFunc(lapseReviewInterval, func() { l.reviewLapse(term, reviews+1) })
		if overdue {
			s.absence = &absent
		}
	})
	if before.term == term && overdue {
		l.announce(before.absence, &absent)
	}
}

// announce logs a lapse once, and tells the partitions what is new in an Absence. before is nil at first.
func (l *Lease) announce(before, now *Absence) {
	if before == nil {
		before = &Absence{}
		if n := l.cfg.Leaders(); n > 0 {
			l.cfg.Logger.Warn("this broker's lease has lapsed, because no controller renews it: writes with acks=1 wait for the "+
				"followers, and writes are refused where one is down", "partitions", n, "down", now.Gone)
		}
	}
	newSuspects := len(now.MayLead) > 0 && !slices.Equal(before.MayLead, now.MayLead)
	if newSuspects || now.Unapplied > before.Unapplied {
		l.cfg.Deserted(now)
	}
}
