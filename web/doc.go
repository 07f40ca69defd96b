// Package web is the HTTP layer of the console and the schema registry. It knows nothing of pages or
// routes.
//
//	request -> Server (TLS, limits, guard) -> handler -> Access   (credentials -> Caller, ACLs, audit)
//	                                                  -> Sessions (cookie -> Credentials)
//	                                                  -> Clients  (Credentials -> Kafka client) -> broker
//
// [Server] owns the listeners, enforces limits, and rejects requests that other sites send through
// a user's browser. [Access] checks callers for a service that reads the broker's state directly.
//
// The rest lets a service act as a Kafka client on behalf of its users, so that the broker's ACLs,
// quotas and audit log apply to every request. [Sessions] remembers who has logged in. [Clients]
// keeps one Kafka client per user, and checks that the user's password or token is still valid.
// [Cache] shares the result of an expensive request between concurrent callers.
//
// Sessions, Clients and Cache are safe for concurrent use, and none of them holds its lock during a
// request to the cluster. A Server's Serve and Close must not be called concurrently.
package web
