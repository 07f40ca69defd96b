// Package sizing contains only benchmarks and tests. They measure the stages of produce and fetch that
// do not scale with the cores, because they run on one goroutine or under one lock, and they write the
// tables of README.md and docs/sizing.md.
//
//	go test ./bench/sizing -run '^$' -bench .      the CPU time of each stage
//	go test ./bench/sizing -run TestGuide -write   measure again, and rewrite the tables
//
// A stage is run alone, and timed with the CPU clock of its thread. Its files are in /dev/shm, so the
// time includes the kernel's copying but no device. brokers_test.go measures whole brokers, for the cost of
// several directories and of replication.
package sizing
