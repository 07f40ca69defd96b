// Package membership is the broker's client of the active controller. It registers the broker, sends
// heartbeats, and requests ISR changes, producer ids, topic creation and log directory assignments.
//
//	Member -> ToController -> the local controller, or peer.Client -> a remote controller
//
// It uses Kafka's own requests, so the controllers may be kserver or Apache Kafka.
//
// # Broker lifecycle
//
//	registering --epoch--> catching up --------unfenced, in the published image--------> serving
//	     ^                                                                               |
//	     +------------------- stale broker epoch: register again ------------------------+
//	                                                                                     |
//	                           stopped <-- leads no partitions -- leaving <--Leave-------+
//
// The heartbeat that completes the catch-up lists the replicas that may have lost records
// (Config.Losses).
package membership
