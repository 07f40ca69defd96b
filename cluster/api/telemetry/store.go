package telemetry

import (
	"slices"
	"strings"
	"sync"
	"time"
)

// Limits on the stored series.
const (
	// MaxSeries bounds the series of all instances together. A bucket of a histogram counts as one.
	MaxSeries = 50_000
	// MaxInstanceSeries bounds the series of one instance.
	MaxInstanceSeries = 2_000
	// maxStoreBytes and maxInstanceBytes are the corresponding limits in bytes, as estimated by
	// seriesBytes.
	maxStoreBytes    = 32 << 20
	maxInstanceBytes = 2 << 20
)

// Kind is the kind of a series.
type Kind uint8

// The kinds of series.
const (
	Gauge Kind = iota
	Counter
	Histogram
)

// Series is one time series of a client, with names that are valid in Prometheus. It must not be modified.
type Series struct {
	Name   string
	Kind   Kind
	Labels []Label // sorted by name; without the instance's labels
	Value  float64 // the sum, for a histogram
	// Bounds and Counts are a histogram's buckets. Counts has one extra element, for values above the
	// last bound.
	Bounds []float64
	Counts []int64
}

// weight returns how much the series counts toward MaxSeries and MaxInstanceSeries.
func (s *Series) weight() int { return 1 + len(s.Counts) }

func (s *Series) bytes() int { return seriesBytes(s.Name, s.Labels, len(s.Counts)) }

// seriesBytes estimates the memory of a series. Its strings count twice: in the series and in its key.
func seriesBytes(name string, labels []Label, buckets int) int {
	const perSeries, perLabel, perBucket = 200, 32, 16
	n := perSeries + 2*len(name) + perLabel*cap(labels) + perBucket*buckets
	for _, l := range labels {
		n += 2 * (len(l.Name) + len(l.Value))
	}
	return n
}

// store keeps the latest values of each instance.
type store struct {
	metrics *Metrics

	mu        sync.Mutex
	instances map[ID]*pushed
	names     map[string]*family
	weight    int // of all series
	bytes     int // of all series
	swept     time.Time
}

// pushed holds the series that one instance has pushed.
type pushed struct {
	client  Client
	expires time.Time
	series  map[string]*Series // by name and labels
	weight  int
	bytes   int
}

// family counts the series of one name. They all have the same kind; points of another kind are dropped.
type family struct {
	kind   Kind
	series int
}

func newStore(metrics *Metrics) *store {
	return &store{metrics: metrics, instances: make(map[ID]*pushed), names: make(map[string]*family)}
}

// put adds the points of a push, which are kept until expires.
func (s *store) put(id ID, c *Client, points []point, now, expires time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.swept) >= sweepInterval {
		s.sweep(now)
	}
	in := s.instances[id]
	if in == nil {
		if len(s.instances) >= MaxInstances {
			s.metrics.DroppedSeries.Add(int64(len(points)))
			return
		}
		in = &pushed{series: make(map[string]*Series)}
		s.instances[id] = in
	}
	in.client, in.expires = c.clipped(), expires
	for i := range points {
		if !s.add(in, &points[i]) {
			s.metrics.DroppedSeries.Add(1)
		}
	}
}

// add adds one point and reports whether it was kept. Called with mu.
func (s *store) add(in *pushed, p *point) bool {
	name, kind := prometheusName(p)
	labels := prometheusLabels(p.labels)
	key := seriesKey(name, labels)
	next := &Series{Name: name, Kind: kind, Labels: labels, Value: p.value, Bounds: p.bounds, Counts: p.counts}
	old := in.series[key]
	if f := s.names[name]; f != nil && f.kind != kind {
		return false
	}
	if old != nil {
		next.Name, next.Labels = old.Name, old.Labels
	}
	grown, bytes := next.weight(), next.bytes()
	if old != nil {
		grown, bytes = grown-old.weight(), bytes-old.bytes()
	}
	if in.bytes+bytes > maxInstanceBytes || s.bytes+bytes > maxStoreBytes {
		return false
	}
	if grown > 0 && (in.weight+grown > MaxInstanceSeries || s.weight+grown > MaxSeries) {
		return false
	}
	switch {
	case old == nil:
		f := s.names[name]
		if f == nil {
			f = &family{kind: kind}
			s.names[name] = f
		}
		f.series++
	case p.kind == deltaSum:
		next.Value += old.Value
	case p.kind == deltaHistogram && slices.Equal(old.Bounds, next.Bounds):
		next.Value += old.Value
		for i := range next.Counts {
			next.Counts[i] += old.Counts[i]
		}
	}
	in.series[key] = next // replaced, not modified: a scrape may be reading the old series
	in.weight, in.bytes = in.weight+grown, in.bytes+bytes
	s.weight, s.bytes = s.weight+grown, s.bytes+bytes
	return true
}

// forget drops what an instance has pushed.
func (s *store) forget(id ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.drop(id)
}

// sweep drops the series of expired instances. The caller holds mu.
func (s *store) sweep(now time.Time) {
	s.swept = now
	for id, in := range s.instances {
		if now.After(in.expires) {
			s.drop(id)
		}
	}
}

// drop is like forget, but the caller holds mu.
func (s *store) drop(id ID) {
	in := s.instances[id]
	if in == nil {
		return
	}
	delete(s.instances, id)
	s.weight, s.bytes = s.weight-in.weight, s.bytes-in.bytes
	for _, series := range in.series {
		f := s.names[series.Name]
		if f.series--; f.series == 0 {
			delete(s.names, series.Name)
		}
	}
}

// Pushed is what one client instance has pushed.
type Pushed struct {
	ID     ID
	Client Client
	Series []*Series // unordered
}

// Clients returns the stored metrics of all instances, unordered.
func (m *Manager) Clients() []Pushed { return m.store.clients(m.now()) }

func (s *store) clients(now time.Time) []Pushed {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sweep(now)
	out := make([]Pushed, 0, len(s.instances))
	for id, in := range s.instances {
		p := Pushed{ID: id, Client: in.client, Series: make([]*Series, 0, len(in.series))}
		for _, series := range in.series {
			p.Series = append(p.Series, series)
		}
		out = append(out, p)
	}
	return out
}

// namePrefix replaces the KIP-714 prefix in the names of all pushed series, so that they cannot be
// confused with the broker's own metrics.
const (
	namePrefix      = "kafka_client_"
	kip714Prefix    = "org.apache.kafka."
	counterSuffix   = "_total"
	labelClientID   = "client_id"
	labelInstanceID = "client_instance_id"
)

// prometheusName returns the name and kind of a point's series.
func prometheusName(p *point) (string, Kind) {
	name := namePrefix + clean(strings.TrimPrefix(p.name, kip714Prefix))
	switch p.kind {
	case sum, deltaSum:
		if !strings.HasSuffix(name, counterSuffix) {
			name += counterSuffix
		}
		return name, Counter
	case histogram, deltaHistogram:
		return name, Histogram
	}
	return name, Gauge
}

// prometheusLabels returns a point's labels, sanitized, sorted by name and deduplicated. It omits the
// labels that the metrics endpoint adds.
func prometheusLabels(labels []Label) []Label {
	out := make([]Label, 0, len(labels))
	for _, l := range labels {
		l.Name = clean(l.Name)
		if c := l.Name[0]; c >= '0' && c <= '9' || strings.HasPrefix(l.Name, "__") {
			l.Name = "x" + l.Name
		}
		switch l.Name {
		case labelClientID, labelInstanceID, "le", "quantile":
		default:
			out = append(out, l)
		}
	}
	slices.SortStableFunc(out, func(a, b Label) int { return strings.Compare(a.Name, b.Name) })
	return slices.CompactFunc(out, func(a, b Label) bool { return a.Name == b.Name })
}

// clean replaces the characters that are invalid in a Prometheus name with _.
func clean(name string) string {
	return strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '_' {
			return r
		}
		return '_'
	}, name)
}

// seriesKey returns a unique key for a series. Its separator bytes never occur in UTF-8.
func seriesKey(name string, labels []Label) string {
	var b strings.Builder
	b.WriteString(name)
	for _, l := range labels {
		b.WriteByte(0xff)
		b.WriteString(l.Name)
		b.WriteByte(0xfe)
		b.WriteString(l.Value)
	}
	return b.String()
}
