package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"kserver/internal/histogram"
)

// namespace is the name prefix of all of the broker's own metrics.
const namespace = "kserver_"

// kind is the type of a family.
type kind string

const (
	counter kind = "counter"
	gauge   kind = "gauge"
	timing  kind = "histogram" // in seconds
)

// family is a metric family: all series with one name.
type family struct {
	name, help string
	kind       kind
	labels     []string
	desc       *prometheus.Desc
}

// catalogue lists the families and knows where to read them. It implements prometheus.Collector.
type catalogue struct {
	families []*family
	sections []func(*sink)
}

func (c *catalogue) add(k kind, name, help string, labels []string) *family {
	f := &family{name: namespace + name, help: help, kind: k, labels: labels}
	f.desc = prometheus.NewDesc(f.name, help, labels, nil)
	c.families = append(c.families, f)
	return f
}

func (c *catalogue) counter(name, help string, labels ...string) *family {
	return c.add(counter, name, help, labels)
}

func (c *catalogue) gauge(name, help string, labels ...string) *family {
	return c.add(gauge, name, help, labels)
}

func (c *catalogue) timing(name, help string, labels ...string) *family {
	return c.add(timing, name, help, labels)
}

// section registers a function that collects some families on each scrape.
func (c *catalogue) section(read func(*sink)) { c.sections = append(c.sections, read) }

// Describe implements prometheus.Collector.
func (c *catalogue) Describe(out chan<- *prometheus.Desc) {
	for _, f := range c.families {
		out <- f.desc
	}
}

// Collect implements prometheus.Collector.
func (c *catalogue) Collect(out chan<- prometheus.Metric) {
	s := &sink{out}
	for _, read := range c.sections {
		read(s)
	}
}

// sink receives the values of one scrape.
type sink struct{ out chan<- prometheus.Metric }

// put emits a counter or gauge value. labels has one value for each label of f.
func (s *sink) put(f *family, v float64, labels ...string) {
	t := prometheus.GaugeValue
	if f.kind == counter {
		t = prometheus.CounterValue
	}
	s.out <- prometheus.MustNewConstMetric(f.desc, t, v, labels...)
}

// count is like put, for an integer value.
func (s *sink) count(f *family, n int64, labels ...string) { s.put(f, float64(n), labels...) }

// flag emits a gauge that is 1 if yes is true, and 0 otherwise.
func (s *sink) flag(f *family, yes bool, labels ...string) {
	v := 0.0
	if yes {
		v = 1
	}
	s.put(f, v, labels...)
}

// timing emits a histogram.
func (s *sink) timing(f *family, h *histogram.Snapshot, labels ...string) {
	buckets := make(map[float64]uint64)
	for bound, n := range h.Buckets() {
		buckets[bound.Seconds()] = uint64(n)
	}
	s.out <- prometheus.MustNewConstHistogram(f.desc, uint64(h.Count()), h.Sum().Seconds(), buckets, labels...)
}
