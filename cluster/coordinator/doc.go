// Package coordinator runs replicated state machines on the partitions of an internal topic
// (Kafka's CoordinatorRuntime, KIP-848). The group coordinator runs on __consumer_offsets; the
// transaction and share coordinators have their own topics. The package knows no Kafka requests and
// no record schemas: those belong to the State that the caller supplies.
//
// # One event
//
//	Do(partition, fn)
//	   lock the shard
//	   fn:  read state -> Event.Write(records) ---------------> Event.Answer(f)
//	   unlock                |           |                           |
//	                 Storage.Append   State.Replay          queued after the write
//	                         |                                       |
//	                 done(nil): durable  ------------------>  f(NONE), in order
//
// Persistent state changes through State.Replay, both for a record that was just written and for a
// record that is loaded after a failover, so both paths produce the same state. fn manages purely
// in-memory data, such as timers and waiting requests, directly. A state that holds more than its
// records contain uses Event.Save instead of Event.Write.
//
// The append happens before the state changes. If the append is rejected, the state is unchanged and
// fn chooses the response. A response is sent only when every write that it may depend on is durable:
// an event that wrote nothing still waits for earlier writes. So clients never see data that a crash
// could undo, and they read their own writes. But an event that wrote nothing may answer from the
// state of a coordinator that has been replaced; where that would do harm, it calls Event.Confirm.
//
// State.Check decodes every record before it is appended, because an undecodable record could fail
// every later load of the partition.
//
// # When durability fails
//
// Once Storage has accepted a batch, the state includes it. If the write fails later, the runtime
// does not roll the state back. Instead, all queued responses of the shard fail with the code from
// AppendError (retriable for every expected cause), State.Unloaded fails the requests parked in the
// state, and a new shard is loaded from the log. If the cause is lost leadership or a failed log
// directory, the shard stays failed until the next Load.
//
// If a write is pending for longer than Config.WriteTimeout, its responses fail with
// REQUEST_TIMED_OUT, also mapped by AppendError. The state is kept, because the write is still in
// the log.
//
// # Shard states
//
//	(none) --Load--> loading --replayed--> active --Unload--> (none)
//	                    |                    |
//	                    | replay failed      | durability failed
//	                    v                    v
//	                  failed <-- fatal --- (new) loading
//
// A replay that fails for lack of file descriptors, memory or disk space is retried, and the shard
// stays loading. Do rejects events with COORDINATOR_LOAD_IN_PROGRESS while the shard is loading, and
// with NOT_COORDINATOR if the shard is missing or has failed.
//
// # Concurrency
//
// Runtime is safe for concurrent use. A shard has one mutex for its state and an inner mutex for
// its queued responses. Storage.Append and Timer.After are called under the first; response
// callbacks run under neither. Lock order: shard.mu, then Runtime.mu, then answers.mu. There is no
// goroutine per shard: events run on the caller's goroutine, timers on the Wheel's, and loads on at
// most Config.Loaders goroutines, which exit when nothing is left to load.
package coordinator
