// Package telemetry collects the metrics that clients push (KIP-714). It tells each client which
// metrics to push, validates the pushes, and keeps the latest values until the client terminates or
// they expire.
//
//	controller image --Update--> subscriptions
//	                                  |  matched against the client's properties
//	GetTelemetrySubscriptions --Get--> instance (id, subscription id, interval, last requests)
//	PushTelemetry ------------Push--> instance: validate --> decompress, decode --> store --Clients--> metrics endpoint
//
// Kafka passes pushed metrics to a plugin, and advertises the two APIs only if one is configured.
// kserver exports them on its own metrics endpoint, so the APIs are always available.
//
// Clients send counters as deltas, as the response to Get requests, and this package sums them.
// Gauges and cumulative metrics keep their last value.
//
// Memory is bounded by limits on the number of instances, and on the number and bytes of series, per
// instance and in total. At the limits, the least recently used instance is evicted, and new series
// are dropped and counted. All series of a client without a subscription are also dropped and counted.
// telemetry.max.bytes limits a payload before and after decompression, and decode.go limits the
// decoded data.
//
// The package has no sockets and no clock: the caller provides connection keys and the time. A
// Manager is safe for concurrent use. Push decompresses and decodes on the calling goroutine, so it
// must not be called on an event loop.
package telemetry
