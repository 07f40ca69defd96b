// Package wire is a small Kafka client for benchmarks. It sends pre-encoded requests, and reads
// responses without copying unused data. It never reconnects or retries; for a complete client, use
// franz-go.
//
// Conn is one TCP connection. Batch is an encoded record batch whose records can be patched in
// place, and ProduceFrame is a reusable Produce request around a Batch. FetchReader parses a Fetch
// response as it arrives, and discards the record bytes in the kernel (MSG_TRUNC) unless a visitor
// needs them.
//
// The package supports Produce 3-12 and Fetch 12, the last versions with topic names. For other
// requests, it uses any version that both kmsg and the broker support.
//
// Concurrency: one goroutine may write to a Conn while another reads. Everything else belongs to
// one goroutine.
package wire
