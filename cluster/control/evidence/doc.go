// Package evidence holds what the active controller knows about the brokers beyond the metadata. A Tracker
// takes heartbeats and time, and says what has changed and who has expired. It proposes no record and sets no timer.
//
//	heartbeat --> Tracker.Heartbeat --> News: the controller plans again, from a View
//	accepted plan --> Tracker.Drain, Tracker.Ask --> the responses to the next heartbeats
//
// A Tracker lasts for one term of a controller, and belongs to its executor. cluster/LEADERSHIP.md has the rules.
package evidence
