package metrics

import (
	"slices"
	"time"
)

// Stats has the conditions of a node that its console warns about.
type Stats struct {
	Saturated []string // resources that clients wait for, sorted
	// CertificatesExpire is the earliest expiry of a certificate that a listener needs, or zero if there is none.
	CertificatesExpire time.Time
	// OverdueExpiry is the earliest expiry among those whose renewal is overdue, or zero.
	OverdueExpiry time.Time
}

// Stats returns the current conditions. Any goroutine may call it.
func (src *Sources) Stats() Stats {
	var s Stats
	for _, e := range src.Expiries {
		if e.Required && (s.CertificatesExpire.IsZero() || e.Until.Before(s.CertificatesExpire)) {
			s.CertificatesExpire = e.Until
		}
		overdue := e.Required && time.Until(e.Until) < e.Notice
		if overdue && (s.OverdueExpiry.IsZero() || e.Until.Before(s.OverdueExpiry)) {
			s.OverdueExpiry = e.Until
		}
	}
	for resource, yes := range src.Saturated() {
		if yes {
			s.Saturated = append(s.Saturated, resource)
		}
	}
	slices.Sort(s.Saturated)
	return s
}
