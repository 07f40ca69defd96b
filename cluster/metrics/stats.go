package metrics

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/internal/histogram"
)

// Stats summarizes a node for the web console.
type Stats struct {
	ID int32 // node.id
	// These counters never decrease. BytesIn and BytesOut count bytes of record batches.
	BytesIn, BytesOut, Records, Requests int64
	// Produce is the latency of Produce requests, Commits the latency of disk syncs.
	Produce, Commits histogram.Snapshot

	Connections int64
	Saturated   []string // resources that clients wait for, sorted
	UnderMinISR int      // partitions led by this broker that are under min ISR
	// CertificatesExpire is the earliest expiry of a listener certificate, or zero if there is none.
	CertificatesExpire time.Time
}

// Stats returns the current statistics. Any goroutine may call it.
func (src *Sources) Stats() Stats {
	s := Stats{
		ID: src.NodeID, Connections: src.Network().Connections, UnderMinISR: src.Replicas.Counts().UnderMinISR,
		CertificatesExpire: src.CertificatesExpire(),
	}
	for _, t := range src.Replicas.Traffic() {
		s.BytesIn += t.BytesIn
		s.BytesOut += t.BytesOut
		s.Records += t.MessagesIn
	}
	for key, times := range src.Requests.Times() {
		s.Requests += times.Count()
		if key == int16(kmsg.Produce) {
			s.Produce = *times
		}
	}
	for _, d := range src.Logs.Dirs() {
		s.Commits.Merge(&d.Commits.Took)
	}
	for resource, yes := range src.Saturated() {
		if yes {
			s.Saturated = append(s.Saturated, resource)
		}
	}
	slices.Sort(s.Saturated)
	return s
}
