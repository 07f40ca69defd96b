// Package integrity verifies that the records written to a Kafka topic are read back without loss,
// duplication, reordering or corruption.
//
// Every record value starts with a Stamp that names its stream and sequence number. A stream is
// everything that one producer of one run writes to one partition; its sequence numbers start at 0
// and increase by one. The producer records in a Ledger which sequence numbers were attempted and
// which were acknowledged. The consumer passes every record to a Checker, which compares them with
// the ledger:
//
//	producer --Stamp--> record value --> topic --> Checker.Observe
//	    |                                                |
//	    +--> Ledger.Attempt/Ack --> Manifest --> Checker.Report
//
// A record that was attempted but not acknowledged may be present or absent. An acknowledged record
// must be present exactly once, after its predecessors.
//
// The package knows nothing of sockets or the protocol. Its memory is bounded: both sides store
// intervals, and a RangeSet returns an error instead of growing beyond MaxRanges intervals.
//
// Concurrency: a Ledger is safe for concurrent use; a Checker is not.
package integrity
