// Package web has what an HTTP service needs to act as a Kafka client on behalf of its users. It
// knows nothing of pages or routes, and reaches the cluster only through the Kafka protocol, so the
// broker's ACLs, quotas and audit log apply to every request. The console is built on it.
//
//	request -> Server (limits, guard) -> handler -> Sessions (cookie -> Credentials)
//	                                             -> Clients  (Credentials -> Kafka client) -> broker
//
// [Server] owns the listeners, enforces limits, and rejects requests that other sites send through
// a user's browser. [Sessions] remembers who has logged in. [Clients] keeps one Kafka client per
// user, and checks that the user's password is still valid. [Cache] shares the result of an
// expensive request between concurrent callers.
//
// Sessions, Clients and Cache are safe for concurrent use, and none of them holds its lock during a
// request to the cluster. A Server's Serve and Close must not be called concurrently.
package web
