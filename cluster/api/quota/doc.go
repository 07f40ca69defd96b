// Package quota measures client usage and computes throttle times. It implements Kafka's client
// quotas (KIP-13, KIP-55, KIP-124, KIP-219, KIP-599) and connection limits (KIP-402, KIP-612).
//
// A quota limits a rate per user, per client id or per pair of both: bytes produced, bytes fetched,
// request time, or partitions created and deleted. Precedence rules select the quota of a client
// (limits.go). Usage is taken from a token bucket that refills at the quota's rate (bucket.go). The
// throttle time, called pause in the code, is the time until the bucket is out of debt.
//
//	controller image --Update--> limits (immutable, replaced)
//	                               |
//	front -- Client --> handlers --Take--> bucket of (kind, user, client id)
//	                               |
//	                               +--> throttle time: sent in the response; front
//	                                    delays the connection's next request
//
//	netio accept --Arrive, Enter--> Connections --> delay, wait, close or admit
//
// The package has no sockets, requests or clock: callers pass the current time. Manager and
// Connections are safe for concurrent use. While no quota is set, a Manager costs only one atomic
// load, in Client.
//
// Memory is bounded. Full buckets are dropped. Once there are MaxSensors buckets, further clients
// share one bucket per kind and quota value, as do clients with very long names. Inventing client ids
// therefore gains neither memory nor an unlimited rate.
//
// # Departures from Kafka
//
//   - Kafka measures rates over eleven one-second samples. A client can use ten seconds' worth at
//     once whenever its last burst leaves the samples, and gets nothing in between, so its rate over
//     half a minute varies from 0.7 to 1.1 times the quota. A token bucket allows the same first
//     burst with the same throttle time, and then holds the client at its quota.
//   - The throttle time for bytes and mutations is capped (MaxPause).
//   - Auto-created topics are not charged to any client.
//   - The default limits of an address do not apply on the listeners for nodes (ConnectionLimits.ForNodes).
//   - Host names are not resolved, either in max.connections.per.ip.overrides or as an ip entity.
//   - The number of sockets that wait for a delayed close is bounded (netio).
package quota
