// Package balancer carries out the plans of package planner as ordinary reassignments. Once per tick it:
//
//  1. notes which brokers are up, down or gone (brokers.go);
//  2. cancels the moves that cannot complete (cancel.go);
//  3. starts the next moves of its plan (start.go);
//  4. asks for a new plan, if anything has changed (plan.go).
//
// Only step 4 visits every partition, and it runs on Config.Planner. What must outlast a controller's term
// is in the metadata (notes.go, spread.go, traffic.go). The next controller starts all delays again.
package balancer
