// Package doctor checks whether this machine suits a broker with a given configuration. It reports
// what is missing or slow, and how to fix it. It writes only a test object to the object store,
// and a test file if it is asked to measure the volumes.
//
//	doctor.go    the findings and their order
//	machine.go   limits, memory, kernel, clock
//	disks.go     log.dirs
//	journal.go   log.journal.dir
//	volume.go    the limits of a volume, and their measurement
//	capacity.go  what a volume carries
//	replicas.go  partitions with a single replica
//	policy.go    topics outside the topic policy
//	store.go     the object store of tiered storage
//	backup.go    what the store protects, and how old the backup is
//	network.go   listeners, advertised addresses, and who may scrape
//	nodes.go     certificates, logins and ACLs between nodes; the controllers
//	slowness.go  throttled clients, slow brokers, a lack of CPU and uneven load
//	differences.go  settings and clocks on which the nodes disagree
//	owners.go    whether the broker's user can use its files
package doctor

import (
	"context"

	"kserver/cluster/configs"
	"kserver/internal/machine"
)

// Level is the severity of a finding.
type Level string

// The levels.
const (
	OK      Level = "ok"
	Warning Level = "warning" // the broker runs, but slower or less safe than it could
	Problem Level = "problem" // the broker does not start, clients cannot reach it, or it cannot use its object store
)

// Finding is the result of one check.
type Finding struct {
	Level  Level  `json:"level"`
	Check  string `json:"check"`
	Result string `json:"result"`
	// Advice says what to do, "" when there is nothing to do.
	Advice string `json:"advice,omitempty"`
}

func ok(check, result string) Finding { return Finding{OK, check, result, ""} }

// Examine runs all checks. ctx limits the connection attempts.
func Examine(ctx context.Context, b *configs.Broker) []Finding {
	findings := []Finding{Kernel(machine.Kernel()), openFiles(), memory(), swap("/"), ioUring(b), clock()}
	if usesTLS(b) {
		findings = append(findings, kernelTLS())
	}
	findings = append(findings, replicas(ctx, b)...)
	findings = append(findings, topicPolicy(b)...)
	findings = append(findings, rejoin(b)...)
	for _, dir := range b.Storage.AllDirs() {
		findings = append(findings, logDir(b, dir)...)
	}
	findings = append(findings, journalDir(b)...)
	findings = append(findings, objectStore(ctx, b)...)
	findings = append(findings, network(ctx, b)...)
	return append(findings, nodes(ctx, b)...)
}

// Healthy reports whether no finding is a problem.
func Healthy(findings []Finding) bool {
	for _, f := range findings {
		if f.Level == Problem {
			return false
		}
	}
	return true
}
