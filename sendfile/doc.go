// Package sendfile sends a file range to a socket without copying the bytes through this process,
// and defines when a caller should copy instead.
//
// It knows nothing of connections, frames or Kafka. A Source is a pinned file range that the log
// provides. Send wraps sendfile(2). Below the two thresholds, copying through memory is cheaper
// than one system call per range; bench_test.go has the benchmarks that determined them.
//
// The package is stateless and safe for concurrent use. It keeps no metrics; the caller counts the bytes.
package sendfile
