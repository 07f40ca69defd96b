// Package backend implements the interfaces through which the coordinators reach the rest of the
// broker, so that they need not know replicas, metadata images or other nodes:
//
//	Storage     coordinator.Storage     the partitions of an internal topic
//	Topics      group.Topics            topic names and ids
//	Shares      group.ShareStates       share group state, and what the share coordinator needs
//
// The types keep no state. Their fields are set once, before use, and any goroutine may call their
// methods. Package txnrouter does the same job for transactions.
package backend
