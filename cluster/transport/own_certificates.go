package transport

import (
	"maps"
	"slices"

	"kserver/security/certificates"
	"kserver/security/sasl"
)

// openProviderStores adds the certificates for identity providers to s.watched, only for their State. Each request to a provider reads
// the files again, and reports their errors.
func (s *Security) openProviderStores() {
	open := func(name string, cfg *certificates.Config) {
		if cfg == nil {
			return
		}
		lenient := *cfg
		lenient.AllowDNChange, lenient.AllowSANChange = true, true
		options := certificates.Options{Name: "listener " + name, Clock: s.scope, Logger: s.logger}
		if store, err := certificates.Open(&lenient, options); err == nil {
			s.watched[name] = store
		}
	}
	for name, l := range s.listeners {
		if open(name+"/token", sasl.ProviderTLS(l.Login)); l.SASL == nil {
			continue
		}
		for _, m := range l.SASL.Mechanisms {
			if m.OAuth != nil {
				open(name+"/jwks", m.OAuth.Keys.TLS)
			}
		}
	}
}

// certificateState joins the sentences of all stores.
func (s *Security) certificateState() (all certificates.State) {
	for _, name := range slices.Sorted(maps.Keys(s.watched)) {
		state := s.watched[name].State()
		all.Warnings = append(all.Warnings, state.Warnings...)
		all.NeedsPrevious = all.NeedsPrevious || state.NeedsPrevious
		if s.listeners[name].HTTPS { // only the Kafka protocol decides about the cluster's health
			all.Expiring = append(all.Expiring, state.Invalid...)
		} else {
			all.Invalid = append(all.Invalid, state.Invalid...)
		}
		all.Expiring = append(all.Expiring, state.Expiring...)
	}
	return all
}

// Expiries yields the certificates and revocation lists of each listener, the earliest expiry first.
func (s *Security) Expiries(yield func(listener string, e certificates.Expiry) bool) {
	for name, store := range s.watched {
		for _, e := range store.State().Expiries {
			if !yield(name, e) {
				return
			}
		}
	}
}
