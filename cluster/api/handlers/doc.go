// Package handlers implements the Kafka APIs. Each API has one file, named by its key (00_produce.go,
// 01_fetch.go, ...), and one entry in table.go.
//
// A handler decodes its request, calls a lower package (replica, group, controller, configs) and
// encodes the response. It opens no files, takes no other package's locks and uses no sockets:
// package front passes it a Request whose Responder accepts bytes and file ranges.
//
// Handlers do not check ACLs themselves. Request.Decode removes the entries that are not authorized
// (access.go) and those that are repeated too often (repeats.go).
//
// # Concurrency
//
// An OnLoop handler runs to completion on the event loop of its connection and must not block. To
// respond later, it calls Request.Async and keeps the Request; any goroutine may then respond. An
// OnWorker handler runs on a bounded pool and may block. "Loop only" marks functions that must be
// called on the connection's event loop.
//
// As in Kafka, the requests of a connection are handled one at a time, except for consecutive requests
// of one Pipeline, such as Produce or OffsetCommit. There the next request starts as soon as the handler
// returns, when its writes are ordered in the log, so that they share a sync. Responses are always sent
// in request order.
package handlers
