// Package recovery plans how a cluster continues after a majority of its voters has lost its disks.
//
//	stopped survivor --Report--+
//	running nodes ----Report---+--> NewPlan --> Plan.Image --> one snapshot file on the survivor
//
// Like etcd's force-new-cluster, the recovery runs offline on one controller, which becomes the only
// voter. Unlike there, the other survivors need no manual step, and the old voters are fenced.
//
// # Generations
//
// The recovered log starts a new generation (protocol.Generation). Nodes tell each other their
// generation, and exchange no metadata across generations, so old voters cannot disturb the recovered
// quorum even if they are a majority of the old one. A node that learns of a later generation stops,
// and leaves a marker (markers.go):
//
//	broker, or controller that took part --> restarts, sets its metadata log aside, fetches the new log
//	any other voter ---------------------> stays down: it may have records that nobody else has
//
// The restart matters. A running broker deletes the partitions that disappear from its metadata, but a
// starting broker sets unknown partitions aside.
//
// A node believes a later generation only in a response, which comes from an address in its own
// configuration or metadata. No request can stop a node.
//
// # The lost tail
//
// The lost voters may have committed changes that no survivor has. Offsets (and so broker epochs),
// producer ids, and the epochs of the quorum and of all partitions therefore jump far ahead. The ISRs
// may be outdated too, so leaders are chosen by the logs that the replicas really have.
//
// The recovery writes only records that every release can read, and needs no feature level.
package recovery
