// Soak runs a broker under mixed load for a long time. It checks that latency and resource usage
// stay stable, and that every record is correct.
//
// These workloads run concurrently (run.go):
//
//   - tail: a fixed-rate producer over many partitions, and a consumer that verifies every record
//     as it arrives (bench/internal/steady);
//   - catch-up (catchup.go): a rate-limited reader that repeatedly reads and verifies the whole
//     log;
//   - retention: segments and retention are so small that segments are constantly rolled and
//     deleted. If the reader's position is deleted, it continues at the log start offset;
//   - churn (churn.go): topics that are created, written, read and deleted, each by a new client.
//
// At every --report interval, it prints a row with the tail's latencies, the progress of the
// workloads, and the broker's memory, file descriptors, goroutines, CPU time and disk usage
// (sample.go). At the end, it compares the last sixth of the rows with the first sixth after
// --warm-up (trend.go). The run fails if:
//
//   - a record of the tail was lost, duplicated, corrupted, reordered or rejected, or the catch-up
//     reader found a wrong record;
//   - a topic could not be created, written, read or deleted, or the catch-up reader failed;
//   - retention deleted nothing;
//   - a figure grew by more than its limit;
//   - the broker logged an error that no client may cause, or did not shut down cleanly.
//
// Latencies are meaningful only on an otherwise idle machine.
package main
