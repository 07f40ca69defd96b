package metrics

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"kserver/cluster/api/telemetry"
)

// telemetry registers the metrics about client pushes. The type clients exports the pushed metrics
// themselves.
func (c *catalogue) telemetry(src *Sources) {
	instances := c.gauge("telemetry_instances", "Client instances that push, or may push, client metrics to this broker. Kafka: ClientMetricsInstanceCount.")
	info := c.gauge("telemetry_client_info", "Always 1. The labels identify a client that pushes its metrics to this broker.",
		labelClientID, labelInstanceID, "client_software_name", "client_software_version", "client_address")
	pushes := c.counter("telemetry_pushes_total", "Client metrics pushes, by result: taken (accepted), invalid (cannot be decompressed or decoded), throttled (sent too early), unknown_subscription (the client must request its subscription again).", "result")
	bytes := c.counter("telemetry_pushed_bytes_total", "Bytes of accepted client metrics, as received over the network.")
	dropped := c.counter("telemetry_dropped_series_total", "Series pushed by clients but not exported, because there are too many or Prometheus does not support their type.")
	evicted := c.counter("telemetry_evicted_instances_total", "Client instances whose metrics were evicted to free space for other clients.")
	c.section(func(s *sink) {
		m := src.Telemetry.Metrics()
		s.count(instances, int64(src.Telemetry.Instances()))
		s.count(pushes, m.Pushes.Load(), "taken")
		s.count(pushes, m.InvalidPushes.Load(), "invalid")
		s.count(pushes, m.Throttled.Load(), "throttled")
		s.count(pushes, m.UnknownSubscriptions.Load(), "unknown_subscription")
		s.count(bytes, m.PushedBytes.Load())
		s.count(dropped, m.DroppedSeries.Load())
		s.count(evicted, m.Evicted.Load())
		for _, p := range src.Telemetry.Clients() {
			s.put(info, 1, valid(p.Client.ClientID), p.ID.String(), valid(p.Client.SoftwareName), valid(p.Client.SoftwareVersion), p.Client.Address)
		}
	})
}

// The labels that identify the client of a pushed series.
const (
	labelClientID   = "client_id"
	labelInstanceID = "client_instance_id"
)

// clients exports the metrics that clients have pushed. Their names are not known in advance, so
// Describe sends nothing. It implements prometheus.Collector.
type clients struct{ telemetry *telemetry.Manager }

// Describe implements prometheus.Collector.
func (clients) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c clients) Collect(out chan<- prometheus.Metric) {
	for _, p := range c.telemetry.Clients() {
		for _, series := range p.Series {
			if m, err := pushedMetric(&p, series); err == nil {
				out <- m
			}
		}
	}
}

// helpOfPushed is the help text of all pushed metrics. A metric name must have the same text for
// all clients.
const helpOfPushed = "Pushed by clients (KIP-714)."

// pushedMetric converts a pushed series to a Prometheus metric, labelled with its client.
func pushedMetric(p *telemetry.Pushed, series *telemetry.Series) (prometheus.Metric, error) {
	names := make([]string, 0, len(series.Labels)+2)
	values := make([]string, 0, len(series.Labels)+2)
	names, values = append(names, labelClientID, labelInstanceID), append(values, valid(p.Client.ClientID), p.ID.String())
	for _, l := range series.Labels {
		names, values = append(names, l.Name), append(values, l.Value)
	}
	desc := prometheus.NewDesc(series.Name, helpOfPushed, names, nil)
	switch series.Kind {
	case telemetry.Counter:
		return prometheus.NewConstMetric(desc, prometheus.CounterValue, series.Value, values...)
	case telemetry.Histogram:
		buckets := make(map[float64]uint64, len(series.Bounds))
		var n uint64
		for i, count := range series.Counts {
			if n += uint64(count); i < len(series.Bounds) {
				buckets[series.Bounds[i]] = n
			}
		}
		return prometheus.NewConstHistogram(desc, n, series.Value, buckets, values...)
	}
	return prometheus.NewConstMetric(desc, prometheus.GaugeValue, series.Value, values...)
}

// valid makes text from a client safe as a label value. Invalid UTF-8 would break the scrape.
func valid(text string) string { return strings.ToValidUTF8(text, "\uFFFD") }
