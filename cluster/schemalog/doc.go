// Package schemalog reads and appends the one partition of _schemas for the schema registry, on
// whichever broker leads it.
//
//	store.Store -> Log --- this broker leads --------------> Leader -> replica.Partition
//	                   \-- SchemaLog request, ClusterAction --^
//
// A position is a topic id, an offset, and the leader epoch of the record before that offset. As in
// replication, two logs that agree on these agree on all earlier records. The Leader checks every
// position against its log, and appends only if the log ends there. The log's own lock makes that
// atomic with all other appends, and the leader epoch fences it. So of two changes that were planned on
// the same state, at most one is committed.
//
// The package does not look into records. A Log blocks its callers; a Leader waits through callbacks.
package schemalog
