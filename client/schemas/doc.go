// Package schemas is a client of any schema registry that has Confluent's REST API.
//
//	client.go    the connection, retries and errors
//	api.go       the requests
//	contexts.go  which context a subject or an id belongs to
//	codec.go     keys and values to JSON and back
//	snapshot.go  the whole content of a registry
//	import*.go   copying one registry into another: the plan, the ids to reserve, and the run
//
// Requests go through franz-go's package sr. The types are this package's own, because those of sr
// drop the rules, settings and modes that they do not know, and a copy must keep them.
package schemas
