package metrics

import (
	"maps"
	"slices"

	"kserver/protocol/operations"
)

// links registers the metrics of cluster links. One broker, their coordinator, reports all but the counters.
func (c *catalogue) links(src *Sources) {
	bytes := c.counter("link_received_bytes_total", "Bytes of records that this broker has read from the source of a link.", "link")
	forwarded := c.counter("link_forwarded_records_total",
		"Records that this broker has forwarded to the source of a mirror.", "link", "topic")
	direct := c.counter("link_direct_records_total",
		"Records that other producers have written to the source of a mirror that forwards, in the partitions that this broker leads.",
		"link", "topic")
	records := c.gauge("link_lag_records", "Records that the mirrors of a link lack. One broker reports it, while it is known.", "link")
	seconds := c.gauge("link_lag_seconds", "Time since the slowest mirror had all records of its source, while that is known.", "link")
	offsets := c.gauge("link_group_offsets_age_seconds", "Age of the copied group offsets of an active link, while it is known.", "link")
	problems := c.gauge("link_problems",
		"Problems that kserver link status lists, such as a stopped mirror or five minutes of lag.", "link")
	c.section(func(s *sink) {
		if src.Links == nil {
			return
		}
		for _, l := range src.Links() {
			s.count(bytes, l.Bytes, l.Name)
			for _, topic := range slices.Sorted(maps.Keys(l.Traffic)) {
				s.count(forwarded, l.Traffic[topic].Forwarded, l.Name, topic)
				s.count(direct, l.Traffic[topic].Direct, l.Name, topic)
			}
			if l.Status == nil {
				continue
			}
			known := func(f *family, value int64, perUnit float64) {
				if value != operations.Unknown && l.Status.State != operations.LinkEnded {
					s.put(f, float64(value)/perUnit, l.Name)
				}
			}
			known(records, l.Status.Records, 1)
			known(seconds, l.Status.Ms, 1000)
			known(offsets, l.Status.OffsetsMs, 1000)
			s.count(problems, int64(len(l.Status.Problems)), l.Name)
		}
	})
}
