// Package client holds what the commands and the web console need to talk to any Kafka cluster. It
// is built on franz-go, and imports nothing from the broker.
//
//   - connect.go, dialer.go, watcher.go: [Config] gives the options for a client that skips
//     unresponsive brokers. A [Watcher] records connection errors.
//   - failure.go: a [Failure] is an error as one sentence and an exit code.
//   - position.go, offsets.go, locate.go: a [Position], such as "-10" or "@90m", is resolved to an
//     offset in each partition.
//   - lag.go: [NewLagSource] provides the inputs for consumer lag.
//
// The subpackages are cli (the commands), command (how another program runs them), records (search
// in topics) and recordtext (records as text and JSON).
//
// Functions that take a client may be called concurrently.
package client
