// Package cli holds kserver's commands for clients: topic, produce, consume, group, transaction, config, quota, user, acl and cluster. They
// speak Kafka's protocol to any broker, ours or another, and need no server room of this module.
//
// Commands returns them for a parent command to add. Each file that is named after a command holds it: flags, what
// is asked of the cluster, and what is printed. Below them lie connection.go (which cluster, how to reach it),
// failure.go (errors as one sentence and an exit code), output.go (tables and JSON), position.go (how users name
// places in a partition), reassign.go (moving replicas) and package record (records as text).
//
// # Output
//
// Standard output holds what was asked for and nothing else: tables for people, or JSON with --output json, whose
// field names stay as they are. Lists are JSON arrays, even if empty; records are one JSON object a line. What is
// said about the work goes to standard error.
//
// # Changes
//
// Every command that changes something has --dry-run, which prints a Plan: values before and after, and what else follows.
// Where Kafka can check a request without acting on it, the plan has passed that check; elsewhere the command looks for what
// would be refused. Another program of this process runs the same commands by Inside: that is how the console changes things.
//
// # Exit codes
//
//	0    done
//	1    the cluster refused or failed, or the input is wrong
//	2    the command line is wrong
//	3    no broker could be reached, or none answered in time
//	4    the topic, group, partition or resource that was named does not exist
//	5    the broker does not support what was asked for
//	130  interrupted before the work was done
//
// A command on several things does all it can and ends with the code of the first failure. A signal is the normal end
// of consume, which is code 0, and so is the end of the program that reads its output. A second signal ends any command
// at once.
package cli
