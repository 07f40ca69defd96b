// Package front owns a node's sockets. It turns frames into requests for the handlers, and their
// responses into bytes. It is the only link between netio and package handlers. It knows the request
// header and the API table, but no request bodies.
//
//	netio frame -> connHandler: header, API table entry, order -> handlers.API.Run
//	            <- netio response slot <- requestContext <- bytes and file ranges
//
// The requests of a connection are handled in order (order.go), after any quota throttle time
// (throttle.go), and on a worker if they may block (workers.go). Per-connection state belongs to the
// connection's event loop.
package front
