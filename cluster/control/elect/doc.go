// Package elect decides every change to a partition: its leader, ISR, ELR and replicas. It is pure.
//
//	image + evidence + intent --> Plan --> records, drains, questions, or the reason to wait
//
// Each intent is a method of Plan that returns a record, or nil. What the brokers must do first collects in the Plan, and
// happens only if the controller accepts it. So a plan can be made just to look at it, as health does.
//
// Every record is built in change.go and checked in invariants.go, and every leader is chosen in the order of rank.go.
// cluster/LEADERSHIP.md has the rules.
package elect
