// Package history checks transactional guarantees against what clients observed. Clients record
// each transaction with its reads, writes and outcome, and each poll of a read_committed consumer.
// At the end, the partitions are read once more to get the final log. Check then reports these
// anomalies:
//
//	lost write          a write of a committed transaction is missing
//	torn transaction    only a part of a transaction is in the log
//	aborted read        a consumer received a record of an aborted transaction
//	early read          a consumer received a record before its producer requested the commit
//	duplicate           a record is in the log twice
//	changed record      the record at an offset differs from what was read or acknowledged there
//	disorder            records of one producer are reordered within a partition
//	skipped, repeated   a consumer jumped ahead or back while it owned a partition
//	read twice          two committed transactions of a group read the same record
//	passed over         a group committed an offset past a record that none of its transactions read
//	cycle               transactions read each other's writes in a cycle (Adya's G1c)
//
// A write cycle (G0) is not an anomaly, because Kafka does not order transactional writes across
// partitions.
//
// If a client never learned the outcome of a transaction, it is Unknown. Such a transaction must be
// either complete or absent. The package depends on no client and no clock, so tests with real
// clients and simulations share it.
package history
