package evidence

import (
	"log/slog"
	"maps"
	"time"

	"kserver/cluster/metadata"
)

// Config configures a Tracker. The fields without a comment are those of controller.Config.
type Config struct {
	// Epoch is the quorum epoch of the term.
	Epoch int32
	// Local is the broker in the controller's process, which needs no session. It is negative if there is none.
	Local int32
	// Now is a clock that skips the pauses of this process. All times in this package are on it.
	Now func() time.Time

	SessionTimeout time.Duration
	ExtendSessions bool
	Unconfirmed    func() time.Duration
	Probation      time.Duration
	Logger         *slog.Logger
}

// View is the part of a Tracker that plans read. Its methods change nothing, and their results must not be changed.
type View struct {
	cfg          Config
	brokers      map[int32]*Broker
	inquiries    map[metadata.PartitionID]*inquiry
	departed     map[metadata.PartitionID]int32
	slow         metadata.SlowSet
	usage        map[int32]*metadata.Usage
	usageReports int64
}

// Tracker collects the evidence of one term.
type Tracker struct {
	View
	// inherited is the offset at which the term began.
	inherited int64
	// lastHeartbeat is of any broker. doubted is when the controller last may have been unable to hear them (silence.go).
	lastHeartbeat, doubted time.Time
	checked                bool   // Expired has been called
	handovers              uint32 // counts them
}

// NewTracker gives every unfenced broker a full session timeout to find the controller.
func NewTracker(cfg Config, image *metadata.MetadataImage) *Tracker {
	t := &Tracker{inherited: image.Version, lastHeartbeat: cfg.Now(), View: View{
		brokers: map[int32]*Broker{}, inquiries: map[metadata.PartitionID]*inquiry{}, usage: map[int32]*metadata.Usage{},
		departed: map[metadata.PartitionID]int32{}, cfg: cfg,
	}}
	for _, b := range image.Brokers() {
		if !b.Fenced {
			t.Registered(b.ID)
		}
	}
	return t
}

// Clone returns an independent copy, for another goroutine.
func (t *Tracker) Clone() *Tracker {
	c := *t
	c.brokers, c.inquiries, c.usage = cloneValues(t.brokers), cloneValues(t.inquiries), maps.Clone(t.usage)
	c.departed = maps.Clone(t.departed)
	for _, b := range c.brokers {
		b.departure.epochs = maps.Clone(b.departure.epochs)
		b.session.handovers = cloneValues(b.session.handovers)
		m := &b.timings
		m.disks, m.followers, m.verdicts = maps.Clone(m.disks), maps.Clone(m.followers), maps.Clone(m.verdicts)
	}
	for _, q := range c.inquiries {
		q.ends = maps.Clone(q.ends)
	}
	return &c
}

func cloneValues[K comparable, V any](m map[K]*V) map[K]*V {
	m = maps.Clone(m)
	for key, value := range m {
		m[key] = new(*value)
	}
	return m
}

// of returns the state of a broker, and creates it if necessary.
func (t *Tracker) of(id int32) *Broker {
	if t.brokers[id] == nil {
		t.brokers[id] = &Broker{}
	}
	return t.brokers[id]
}

// Broker returns what is known about a broker, which may be nothing.
func (v *View) Broker(id int32) *Broker {
	if b := v.brokers[id]; b != nil {
		return b
	}
	return &unknownBroker
}

var unknownBroker Broker

// Slow returns the disks and links that are slow or on probation.
func (v *View) Slow() metadata.SlowSet { return v.slow }

// Usage returns the last report of each broker's disk use.
func (v *View) Usage() map[int32]*metadata.Usage { return v.usage }

// UsageReports counts those reports.
func (v *View) UsageReports() int64 { return v.usageReports }
