// Package commit makes the appends to the logs of one directory durable: group commit in rounds, the commit journal, and
// writeback. Of a log it knows a State, which the log embeds, and the Owner interface. round.go has the steps of a round, package
// schedule decides which thread does them, and threads.go connects the two.
//
//	State.Wrote, Request -> round: capture -> journal frame, or sync of the segments -> Owner.Committed
//	                                                |
//	                               keeper: writeback, sync of the segments, frame freed
//
// Lock order: Committer.excluder, keeper.work, the locks that Owner's methods take, State.mu, the locks of segments. The other
// locks are leaves. So the owner may hold those locks when it calls a method of State, but not when it waits for the Committer.
package commit
