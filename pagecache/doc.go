// Package pagecache manages the page cache for files that are sent to clients. It reports whether a
// file range can be sent without waiting for the disk, loads cold ranges in the background, evicts
// them again once catch-up readers have passed them, and starts writeback early. It knows files and
// byte ranges, and nothing of Kafka.
//
// Warmer.Ready asks the kernel whether a range is cached: cachestat(2), and preadv2(RWF_NOWAIT) of one byte
// in the first and last page, take about 1 us. A table tracks the aligned 256 KiB pieces that are being
// loaded, or were loaded or found recently. It decides what to read ahead and what to drop. It also stands in for
// the kernel's answer on a file system that supports neither call, or where they do not find the pages that were just read.
//
// A cold range is loaded by background goroutines:
//
//	Ready -> stream's queue -> device: round-robin, within its budget -> read -> wake
//	           ^ read-ahead for sequential readers                       ^ yields to commits
//
// A piece is dropped from the page cache if the Warmer loaded it, its reader has passed it, no
// other reader is near, and it is not in the tail of a log. The drop waits until another 8 MiB of
// pieces have been passed. Catch-up readers therefore leave the page cache as they found it, and
// the data that producers write and tail consumers read stays cached. A frequently read file also
// stays cached. A file counts as such once twice its size has been dropped and its readers have
// never paused for a minute.
//
// Ready can be wrong if the kernel evicts a page between the probe and the send, or, before Linux 6.5, a page
// between the first and the last. This costs the sender one stall and never causes wrong data.
//
// Background work that reads whole files uses a Scan, which evicts the pages that its reads have loaded.
//
// # Why these budgets
//
// A disk serves requests roughly in order, so a sync queued after 8 MiB of reads has to wait for
// them. The table shows the p50 and p99 latency of a 4 KiB fdatasync issued every 2 ms, and the
// read throughput, on a 1.5 GB/s virtual disk with these concurrent reads:
//
//	nothing                  0.32  0.66 ms
//	8 at a time of 1 MiB       67    80 ms   1.45 GB/s
//	2 at a time of 1 MiB      3.8    22 ms   1.40 GB/s
//	2 at a time of 256 KiB   1.11  1.91 ms   1.17 GB/s
//	the same, yielding       0.43  1.42 ms   1.08 GB/s
//
// So while a device has commits (file syncs), 512 KiB are in flight, plus what it has lately read in 2 ms. Each read waits
// up to a millisecond for a running commit.
//
// # Pacing
//
// The rate of reads rises while the mean latency of commits is below a limit, and falls while it is above. The limit is a
// quarter more than their latency without reads, or three times that latency, up to 10 ms, while the producers keep their rate.
//
// Reads pause for 0.2 s in every 5 s (up to 1 s, and less often, if commits are rare or slow)
// to measure that latency, so they are not blamed for a slow or noisy device. A read is
// charged with the kernel's read-ahead that it starts (read_ahead_kb), which would otherwise reach the device in bursts.
// Other background work takes part through Commits.Share. See pacer and Config.DisablePacing.
//
// Readers that are slower than the producers would fall behind until retention deletes their records.
// So up to a little more than the producers' rate, neither the pacer's rate nor the small budget applies.
// Consumers lose that right while commits take over 15 ms on average.
//
// # Concurrency
//
// Everything but a Scan is safe for concurrent use. No function waits for the disk, except
// Warmer.Close, and StartWriteback when the device queue is full. A Warmer has one lock, which is
// held briefly and never during file I/O (only during an fstat). The only lock taken under it is
// that of a Commits. A Warmer's goroutines exist only while there is work, and the budgets bound
// their number. File's methods are called without a lock.
//
// Files: warmer.go has Ready; piece.go, stream.go, survey.go and device.go track pieces, readers
// and devices; work.go loads and drops pieces; commits.go and pacer.go yield to commits; disk.go
// and hints.go make the system calls; scan.go has Scan.
package pagecache
