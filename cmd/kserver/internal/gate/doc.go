// Package gate gives the console, the schema registry and the metrics the users, ACLs and audit log of the node
// that they run in. It implements web.Access and metrics.Guard.
//
//	request -> remembered login? -> throttle -> the checks of each listener -> web.Caller
//
// A Gate has no users of its own. It accepts a request only if one of the given Kafka listeners
// would accept the same credentials: a password or token by that listener's SASL mechanisms, and a
// client certificate by that listener's trust store and mapping rules. If a listener needs both, so
// does the Gate.
//
// HTTP clients send their credentials with every request, so successful logins are remembered
// (logins.go). A changed password and an expired token are noticed with the next request; a removed
// signing key or CA within recheckInterval. Only new logins are throttled, counted and audited.
//
// A Gate is safe for concurrent use, and starts no goroutine.
package gate
