// Package cluster assembles a node from the other packages: the log manager, the replica manager,
// the group, transaction and share coordinators, the control plane and the metadata publisher. It
// translates the configuration for each of them, connects them, and starts and stops them. Their
// logic is in their own packages. A node is a broker, a controller or both (process.roles).
//
// Node holds everything except sockets, so that a simulation can run it with its own Environment.
// Broker adds the listeners, TLS and the metrics endpoint.
//
//	netio frame -> front: header, API table -> handlers.NN -> replica | coordinators | controller
//	            <- netio response slot <- bytes and file ranges  <-
//
// Package front is the only place where netio and the handlers meet. It parses request headers, but
// no request bodies.
//
// DESIGN.md has the rules that span packages: what an event loop may do, and how failures are handled.
//
// # Start and stop
//
// New opens the log directories, binds the listeners and joins the cluster: it catches up with the
// metadata log, registers the broker and waits until it is unfenced. Start begins to accept client
// connections. Stop hands leadership over, completes the requests in flight and calls Close. Close
// stops the components from the listeners down to the logs, and leaves the log directories clean.
package cluster
