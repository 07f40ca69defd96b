// Package registry serves Confluent's Schema Registry REST API from a store.Store.
//
//	request -> login -> route -> ACL of the subject -> body -> catalog -> alias and its ACL -> handler -> response
//
// routes.go lists every route with the permission that it needs, and access.go enforces that list
// and filters results. A handler is a function of a request and of an immutable catalog: it reads,
// or it plans a change that the store appends. It may run more than once for a request, and never
// writes to the client, so a slow client holds up nobody else.
//
// Memory is bounded by one rule, which limits.go implements: a request computes only in one of a few
// slots, and reserves with hold all that it keeps while it waits for its client, a slot or the log.
// That is its body, then also its planned records, and at last only its encoded response. A list is
// an iterator over the catalog, and is encoded in chunks. Package web bounds the headers.
//
// Every error is Confluent's JSON object, including those for unknown routes: clients probe for
// newer APIs, and parse the response. Paths are matched as they were sent, because a subject may
// contain slashes and dots.
package registry
