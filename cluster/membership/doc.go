// Package membership is this broker's part in the cluster: it registers with the active controller,
// sends heartbeats, and asks it for what only it can give: another ISR, producer ids, topics.
//
//	Member -> ToController -> the controller here, or peer.Client -> the controller elsewhere
//
// All of that goes by Kafka's own requests, so the controllers may be kserver's or Kafka's.
//
// # Life of a broker
//
//	registering --epoch--> catching up --own registration in the image, published--> serving
//	     ^                                                                              |
//	     +------------------ epoch is stale: registered anew --------------------------+
//	                                                                                    |
//	                          stopped <-- leads nothing any more -- leaving <--Leave----+
//
// The heartbeat that ends the catching up names the replicas that may have lost records (Config.Losses).
package membership
