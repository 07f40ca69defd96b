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
// A read sees every acknowledged change:
//
//   - A new leader serves no read until its high watermark has reached the start of its epoch.
//   - A reader asks the in-sync followers for a later leader epoch, because a leader that was paused or
//     cut off does not know that it has been replaced (confirm.go).
//   - A reader loads again if its position is not in the leader's log, or if compaction may have removed
//     a tombstone ahead of it.
//
// Before the first append in a leader epoch, the writer asks all brokers for the highest ids that they
// know, and reserves those that the log has lost (ids.go). A log that continues from its backup
// gets a reservation before it serves, so no change can be planned without it.
//
// _schemas may belong to another registry. So the controller protects the topic and adds replicas to it
// only if a broker declares in its registration that it serves the registry.
//
// A Log blocks its callers; a Leader waits through callbacks.
package schemalog
