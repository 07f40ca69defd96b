// Package metrics exports the broker's metrics in the Prometheus formats on a separate HTTP
// endpoint (metrics.listeners), together with the metrics that clients have pushed (KIP-714).
//
//	packages' atomic counters --Sources--> catalogue: one section per package, read on each scrape
//	telemetry.Manager.Clients -----------> clients' series
//	                                           |
//	                     prometheus.Registry --+--> Endpoint: net/http, GET /metrics
//
// The same endpoint serves the liveness and readiness checks (/livez, /readyz), from the beginning
// of startup until the broker has stopped. They need no login; the metrics may (guard.go).
//
// This package records nothing and does no periodic work. A scrape reads atomic counters. Where a
// component has no counter, the scrape holds its lock just long enough to copy a list. A scrape
// runs on a net/http goroutine, never on an event loop. Without metrics.listeners neither the HTTP
// server nor the registry is created, so they only add to the size of the binary.
//
// docs/metrics.md lists all metrics, and a test keeps it equal to the catalogue. Names have the
// form kserver_<area>_<thing>_<unit>, with seconds and bytes as units.
package metrics
