// Package transport applies a node's TLS and SASL settings to its connections.
//
// Security holds the certificates of the listeners, and renews and checks this node's credentials.
// NewPeers builds the client for requests to
// other nodes on it, and logs which setting to change when another node rejects a connection.
// Preflight makes the same connections without starting the node, for kserver doctor.
//
// The package does not know the cluster metadata or what the requests mean. Any goroutine may call
// the methods of its types.
package transport
