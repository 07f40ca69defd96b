// Package link follows another Kafka cluster, the source, as an ordinary client. It keeps the source's records at the
// source's offsets in local topics, the mirrors, together with group offsets, topic settings and ACLs. It writes to the source only
// the records that it is asked to forward, and the commits of the groups that read them.
//
//	   ┌────── outbox <── forwarding <── a client's batch
//	   v
//	source ──> fetcher ──> cursor ──> replica.Mirror ──> followers     on the leader of each partition
//	   │                      │ progress
//	   └─────────────────> coordinator ──> controller                  on the active broker with the lowest id
//
// All lasting state is in the metadata (metadata.Link, metadata.Mirror) or in the logs, so any broker can take over any part.
// Two brokers may both act as the coordinator for a moment: the controller and the group coordinators refuse what is outdated.
//
// # Rules
//
//  1. A mirror is only appended to. It follows the source's log start offset, and has no retention of its own.
//  2. After every interruption, the leader fetches its last batch again and compares it, or else its records. A difference stops
//     the partition for good.
//  3. A partition does not pass offsets that the source has deleted, or does not send at its end, unless the operator allows that.
//     Until it has caught up once, it follows the source's start. Only the source's leader can prove a loss or a deletion.
//  4. A tombstone or marker lives for delete.retention.ms. A partition that has been behind for longer stops for good at the
//     first trace of compaction, because it may have missed one. If the source has had no record since the first copy began, the
//     partition is only unverified, which prevents a planned promotion until a comparison finds it equal.
//  5. Group offsets are stored when the mirrors have all records that the source had after the offsets were read. So a failover
//     repeats work instead of skipping it. Only a topic that is excluded, promoted, or deleted at the source is passed. Copies never
//     replace what a group has committed here, unless it has gone back, and end at the cut (group.Copy).
//  6. What the source does not show may be hidden, so it is never deleted here. The exceptions are the list of ACLs, which a
//     source gives whole or not at all, and offsets whose absence their coordinator confirms for offsets.retention.minutes.
//  7. What the source has is current here, or is named as an omission. A status, a trial and a promotion find omissions with the
//     same functions, and a failover repeats those of the status.
//  8. A schema id never gets a second meaning: the source's schemas are mirrored or named, and new ids avoid the source's.
//  9. A repeated EndTxn is confirmed only if the source has completed that commit, and a planned promotion has taken all its topics.
//  10. A mirror is at least as durable as its source, unless the operator chooses otherwise. What differs is named.
//  11. A batch is forwarded only while its mirror is current, is sent once, and is acknowledged when the mirror has committed it.
//     One without a producer id waits only briefly for that, because its retry would be a duplicate; a failover counts these.
//  12. A forwarded producer has an id that no other cluster gives out, so the source and the promoted topic both know its retries.
//  13. A group begins to read a mirror only when it has no member at the source, and its last offsets are copied. Only a group that
//     is in the middle of a move waits for a source that is lost.
//  14. While a mirror forwards, the source gets the offsets that groups commit here, unless they have members or commit there.
//     Members at the source take the mirror from those here. In doubt, the lower offset holds (group.Return).
//
// cursor.go, cursor_gaps.go and followers.go have rules 1 to 4, holdup.go rule 5, topics.go, acls.go and leftovers.go rule 6,
// omissions.go rule 7, schemas.go rule 8, commits.go and source_hidden.go rule 9, topic_settings.go rule 10, forwarding.go and
// forwarder.go rules 11 and 12, applicant.go and members.go rule 13, and returns.go rule 14. reserved.go keeps local topics from taking
// the place of forwarded ones. quota.go obeys the source's quota, source_answers.go passes on its errors, and traffic.go watches for
// direct records.
//
// # Promotion
//
//	mirroring ──> stopping ──> sealing ──> promoted
//
// A planned promotion proves that nothing would be lost, and takes the first step (promote.go). It holds the forwarding
// just before that (promote_hold.go). A failover just takes the step. The coordinator takes each further step when all leaders report
// their logs as settled (supervise.go). Sealing aborts the open transactions, and takes no other offset. Every replica then forgets
// the producers below the cut whose ids a local producer may have too (engine.Log.SetForeign).
//
// Batches get the local leader epoch, which is outside their checksum. Local epochs begin far above the source's, so
// a lower one in a client's request is known to be the source's (replica.Mirrored).
//
// # Concurrency
//
// One executor owns all state, and runs the work as serial.Tasks. It never waits for a log. Fetched records do not pass
// through it: the connection that has read them appends them, while its fetcher waits. Without a link, nothing runs.
package link
