// Package schedule decides which thread does the next step of a directory's commit rounds.
//
// [State] is a pure state machine: it has no lock, clock, file or goroutine. Its owner, commit.Committer, reports each event under
// one lock, and the reporting thread then carries out the returned [Effect]. Each edge of a round's life names the method that reports it:
//
//	                                  +-- Packed, Completed --> paused ---- Next, Assist ---------------+
//	                                  |                                                                 |
//	Requested --> queue -- Next --> active <------------------------------------------------------------+
//	                                 | |                                                                |
//	                           Ended | +-- Blocked, Refused --> blocked --- Next, Assist, on a worker --+
//	                                 v
//
// The rules:
//
//  1. The thread that has last requested a round is woken to begin it. A loop that is at work already begins it instead.
//  2. A round may begin while others run only if they all write nothing but one frame. Only the oldest round goes beyond that write.
//  3. A loop submits a round's write or syncs, and is woken when they have completed.
//  4. Whatever a loop cannot do goes to the committer's goroutine: a blocked round, or a queue that needs a worker.
//
// The scripts in testdata show the events at work.
package schedule
