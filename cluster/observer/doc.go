// Package observer follows the metadata log of controllers that run elsewhere, as every node does that
// has no vote. The controllers may be kserver's or Apache Kafka's: it asks by Kafka's own requests
// (KIP-595, KIP-630).
//
//	active controller --Fetch--> log on disk --up to the high watermark--> Config.Committed
//	        |
//	        +--FetchSnapshot, when its log begins later--> snapshot on disk --> Config.Restored
//
// One fetch is under way at a time. It waits at the controller until there is something new. A
// controller that is not the active one names it; when nobody does, the configured addresses are asked
// in turn.
//
// The log is a copy of the leader's, byte by byte, as a Kafka broker keeps it. Records above the high
// watermark are not committed yet: another leader may have them cut off again. What was committed is
// never cut off; a leader that asks for it belongs to another cluster, and the node stops.
//
// An observer takes snapshots of its own and trims its log, by the same policy as a controller.
//
// All state belongs to Config.Executor; only snapshots are written on Config.Background.
package observer
