// Package cli implements kserver's client commands: topic, partition, produce, consume, schema,
// group, transaction, config, quota, user, acl, cluster, link, login and whoami. They work with any Kafka
// cluster, except where they need a private API, and import nothing from the broker.
//
// [Commands] returns them for a parent command to add. Each command is in the files named after it.
// They share connection.go (the connection flags), session.go (one run), cluster_client.go (its requests),
// failure.go (errors), output.go (tables and JSON), plan.go (--dry-run), await.go and meter.go (long
// operations and their progress) and reassign*.go (planning, checking and throttling moves of replicas).
// denied.go explains authorization errors, and manifest.go is the file of export and apply.
// apply_fence.go decides what apply --prefix may change.
// registry.go finds a schema registry and the login for it.
// ask.go repeats a check for --wait, and external.go serves the commands that other packages define.
// What other programs need too is in package client.
//
// # Output
//
// Standard output has only the result: tables, or JSON with --output json. JSON field names are
// stable. Lists are JSON arrays, even if empty; records are one JSON object per line. Progress and
// warnings go to standard error.
//
// # Changes
//
// Except for produce and consume, every command that changes the cluster has --dry-run, which prints a
// command.Plan: the old and new values, and side effects. Where Kafka can validate a request without
// applying it, the plan has passed that validation. Elsewhere the command itself checks for likely
// errors. loss*.go count the records that a change deletes, and confirm.go asks before it. The console
// runs the same commands in its own process, through [Runner].
//
// # Exit codes
//
//	0    success
//	1    the cluster refused or failed, or the input is invalid
//	2    the command line is invalid
//	3    no broker could be reached, or none responded in time
//	4    the named topic, group, partition or resource does not exist
//	5    the broker does not support the operation
//	6    apply --dry-run found something to change
//	130  interrupted before the work was done
//
// A command on several resources continues after a failure, and exits with the code of the first
// one. consume exits with 0 at a signal, and when its output is closed. A second signal ends any
// command immediately.
package cli
