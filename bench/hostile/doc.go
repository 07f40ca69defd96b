// Hostile sends invalid and abusive requests to a broker while a well-behaved client runs, and then
// verifies that neither was harmed.
//
// The attacker is a separate process with a lower priority, so that the well-behaved client's
// latency measures the broker and not CPU contention. The kinds of attack run one after another.
// Those that hold connections (frames that are announced but never sent, and half-open, slow or
// non-reading peers) keep them until the end, so they overlap with the others. The well-behaved
// client (bench/internal/steady) produces stamped records at a fixed rate and consumes them. The
// run passes if:
//
//   - the broker is alive and responds to ApiVersions on a new connection;
//   - its log shows no panic, fatal error or data race;
//   - the well-behaved client saw no lost, duplicated, corrupt or reordered record;
//   - resident memory never exceeded --max-rss;
//   - the broker has as many open sockets and files as before;
//   - the broker shuts down cleanly, if this program started it.
//
// Every input is derived from --seed, its kind and its number, so --kinds, --seed and --inputs
// reproduce a failure. Only the timestamps in record batches and the interleaving of connections
// vary.
//
// The attacker does not touch the well-behaved client's topic or the broker's settings. Without
// authentication anyone may change them, so that would not be a defect.
//
// The table shows the CPU time of unrelated processes. If it is high, the latencies are not
// meaningful.
//
// Files: main.go has the options; run.go the steps of a run; attacker.go the attacking process;
// kinds.go, connections.go and requests.go the attacks, with inputs from bench/hostile/malformed;
// result.go the table and the verdict.
package main
