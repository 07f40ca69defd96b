// Package control is a node's part in the cluster metadata. Plane connects the subpackages that
// replicate, load and change the metadata, and takes the node into the cluster and out of it:
//
//	quorum --committed--> loader --Publisher.Publish--> the image that requests see
//	  ^                     |
//	  +---- controller <----+ (while this node leads the quorum)
//	            ^
//	        membership, of this broker and of the others
//
// A broker-only node has an observer in place of the quorum, and its controller is never active. A
// dedicated controller has no membership.
//
// Other jobs have a type each:
//
//   - QuorumView: the voters and their leader, as this node knows them.
//   - Access: the ACLs and credentials that apply while the metadata is still catching up.
//   - Formation: stops a node that has formed a second cluster by mistake.
//   - generations: follows a recovery from a lost quorum (recover.go).
//   - standby: observes on the directory of a Kafka voter, until the quorum takes over.
//   - StallGuard: gives up leadership while a disk hangs, and reports how fast the disks and followers are.
//   - failureDetector: finds out at once whether a broker that closed a connection is down.
//   - setupChecks: logs settings that do not agree between nodes.
//   - clockSkew: follows the other nodes' time.
//
// The package does not know sockets, request handlers or coordinators. What it needs from them is in
// Config and Publisher.
//
// # Concurrency
//
// New, Open, Start or Join, Leave and Close are called in this order, at most once each. After Open,
// any goroutine may call the other methods. Callbacks run on the executors of the subpackages, and
// must not block.
package control
