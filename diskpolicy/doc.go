// Package diskpolicy shares a device between commits, writeback and reads of old records.
//
//	commits, steps, reads, the device's counters -> Sampler -> sample, every 100 ms -> Policy
//
// A Sampler belongs to one device, and any goroutine may use it. A Policy is a value with pure methods. It has one estimate of the
// device's latency, and calls what a write takes beyond that its delay. It needs no figures for IOPS or bandwidth, which a volume with a
// burst budget hides until they are used up.
//
// policy.go has the rules for the journal and for background steps, budget.go those for a volume at its bandwidth, and reads.go those
// for reads. TestEachRulePays switches rules off in a model, each on the workload that needs it.
package diskpolicy
