// Kbench measures the throughput, latency, resource usage and data integrity of any Kafka broker.
//
//	kbench capacity   finds the highest rate that a cluster sustains within a latency bound
//	kbench compare    runs scenarios on two or more systems
//	kbench record     describes the traffic of a running cluster as a scenario
//	kbench scenarios  lists and prints the built-in scenarios
//	kbench run        runs recorded traffic, or a workload file of the OpenMessaging benchmark
//	kbench report     shows and merges stored results
//	kbench produce    produces records
//	kbench consume    consumes the records of a topic
//	kbench e2e        produces and consumes concurrently, and measures end-to-end latency
//	kbench rebalance  rebalances a large consumer group
//	kbench commit     commits offsets asynchronously
//	kbench compact    measures how fast a log is compacted
//	kbench events     prints generated JSON log events
//	kbench limits     measures the limits of the machine
//	kbench floor      runs a minimal server as a baseline
//
// There are two drivers: "real" is the franz-go client, and "raw" sends pre-encoded requests and
// discards what it reads. With --rate, the load follows a fixed schedule, and latency counts from
// each record's scheduled (due) time. Without it, the load runs as fast as possible; --in-flight
// makes it a closed loop.
//
// Packages: wire (raw client), integrity (record verification), process (resource usage), scenario
// (scenario files), traffic (recorded traffic), and under internal: pace (schedules), load (producers and consumers), members
// (group members), latency (histograms), limits (the machine), floor (the baseline), report
// (results), chart (plots), capacity (the search), openmessaging (workload files), record (the
// recorder), remote (processes on other hosts) and comparison. Kbench shares the connection flags with
// kserver's commands. Of the broker it uses only the decoder of record batches, for the recorder.
//
// Flags and files become a Workload (workload.go), which a runner (runner.go) takes. A session (session.go) runs it in this process, on
// a target (target.go). With --hosts, a crew (hosts.go) divides it among workers (worker.go), which each have a session. judge.go alone
// decides whether the figures of a run can be trusted.
//
// Exit codes: 0 success; 1 the run or some records failed; 2 invalid usage; 3 the integrity check
// found a fault; 130 interrupted, after printing the partial result.
package main
