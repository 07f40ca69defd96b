// Package load runs the producers and consumers of a benchmark, with one of two drivers. The real
// driver is the franz-go client. The raw driver sends pre-encoded requests and discards what it
// reads, so that the broker saturates before the client.
//
//	Window     the start of the load, and the start and end of the measurement
//	Meter      collects counts, latencies and failures from the workers
//	Incidents  collects throttle times and failed connections
//	Payload    generates record values: filler, or lines such as JSON log events (payload.go, events.go);
//	           keys.go chooses their keys
//	Replay     generates recorded traffic request by request (replay*.go, generator.go)
//	Produce    runs producers until the window ends (produce_kgo.go, produce_raw.go, transact.go)
//	Consume    runs consumers until they are stopped (consume_kgo.go, consume_raw.go, consume_groups.go,
//	           consume_share.go)
//	Committer  commits offsets asynchronously (commit.go)
//
// Latency counts from a request's due time (see package pace). A record counts towards latency if
// it was due within the measured window, and towards throughput if its response arrived within the
// window.
//
// Concurrency: Produce and Consume block, and may run concurrently. They start one or two
// goroutines per worker and wait for all of them. A Meter is safe for concurrent use. Memory is
// bounded by the buffer sizes in the options times the number of workers.
package load
