package comparison

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"kserver/cmd/kbench/internal/report"
)

// decoded returns the fields of a result that kbench's own results have. Other programs write fewer.
func decoded(result json.RawMessage) *report.Result {
	r := new(report.Result)
	_ = json.Unmarshal(result, r) // a field of another type stays empty
	return r
}

// facts say what was measured on a system, as its runs have read it from the cluster.
type facts struct {
	Name, Version           string
	Durability, Replication string
	Producers               []string
	// synced is Durability in kbench's own words, so that it can be compared.
	synced   string
	replicas int
	local    bool
	broker   report.Cost // the sum of its CPU times
	// replayed holds the recorded traffic of all rounds that have any, and seconds is their time.
	replayed []report.Replayed
	rounds   float64
	seconds  float64
	stolen   float64 // the highest percentage of a run
}

// noticeableSteal is the percentage of CPU time from which the hypervisor's share is reported.
const noticeableSteal = 1

// Workloads returns what each run has sent and read in its first round. A search has another rate on each system, so it has none.
func (o *Outcome) Workloads() (all []string) {
	seen := map[string]bool{}
	for _, m := range o.Runs {
		if seen[m.Run] {
			continue
		}
		seen[m.Run] = true
		if r := decoded(m.Result); r.Workload != "" && r.Capacity == nil {
			all = append(all, fmt.Sprintf("workload of %s: %s", m.Run, r.DescribeWorkload()))
		}
	}
	return all
}

func (o *Outcome) facts() (all []facts) {
	for _, s := range o.Systems {
		f := facts{Name: s.Name, Version: s.Version, Durability: s.Durability}
		for _, m := range o.Runs {
			if m.System == s.Name {
				f.add(decoded(m.Result))
			}
		}
		all = append(all, f)
	}
	return all
}

func (f *facts) add(r *report.Result) {
	e := &r.Endpoint
	f.local, f.stolen = f.local || e.Local(), max(f.stolen, r.StolenPercent)
	if r.Broker != nil {
		f.broker.CPUSeconds += r.Broker.CPUSeconds
		f.broker.CompilerSeconds += r.Broker.CompilerSeconds
	}
	if e.Guess != "" {
		f.Version = cmp.Or(f.Version, fmt.Sprintf("%d broker(s) with the APIs of Kafka %s", e.Brokers, strings.TrimPrefix(e.Guess, "v")))
	}
	if e.Replicas > 0 {
		f.Replication, f.replicas = e.Replication(), e.Replicas
	}
	if len(r.Replay) > 0 {
		f.replayed, f.rounds, f.seconds = append(f.replayed, r.Replay...), f.rounds+1, f.seconds+r.MeasuredSeconds
	}
	if r.Producer != nil || len(r.Replay) > 0 {
		f.Durability, f.synced = cmp.Or(f.Durability, r.Acknowledged()), e.Durability
	}
	if r.Producer != nil {
		if text := r.Producer.String(); !slices.Contains(f.Producers, text) {
			f.Producers = append(f.Producers, text)
		}
	}
}

// String returns the facts as one line.
func (f facts) String() string {
	parts := append([]string{"an acknowledged record is " + f.Durability, f.Replication}, f.Producers...)
	if f.Durability == "" {
		parts[0] = ""
	}
	if text := report.DescribeCloseness(f.replayed, f.seconds/max(f.rounds, 1)); text != "" {
		parts = append(parts, "generated, "+text)
	}
	if f.stolen >= noticeableSteal {
		parts = append(parts, fmt.Sprintf("the hypervisor took up to %.0f %% of the CPU time", f.stolen))
	}
	if f.broker.CompilerSeconds > 0 {
		parts = append(parts, fmt.Sprintf("the JVM's compiler used %.0f %% of its CPU time", 100*f.broker.CompilerShare()))
	}
	parts = slices.DeleteFunc(parts, func(s string) bool { return s == "" })
	return strings.TrimSuffix(f.Name+": "+strings.Join(parts, "; "), ": ")
}

// caveats returns what a reader must know before trusting the verdicts.
func (all sections) caveats() (texts []string) {
	add := func(format string, args ...any) {
		if text := fmt.Sprintf(format, args...); !slices.Contains(texts, text) {
			texts = append(texts, text)
		}
	}
	stolen, stolenFrom := 0.0, ""
	for _, s := range all {
		for _, gap := range s.File.Gaps() {
			add("%s: %s", s.Scenario, gap)
		}
		first := s.Facts[0]
		for _, f := range s.Facts {
			if f.stolen > stolen {
				stolen, stolenFrom = f.stolen, s.Scenario+" on "+f.Name
			}
			if first.synced != "" && f.synced != "" && first.synced != f.synced {
				add("The durability differs: an acknowledged record is %s on %s, and %s on %s.", first.synced, first.Name, f.synced, f.Name)
			}
			if first.replicas > 0 && f.replicas > 0 && first.replicas != f.replicas {
				add("The replication differs: %d replica(s) on %s, and %d on %s.", first.replicas, first.Name, f.replicas, f.Name)
			}
			if first.local != f.local && first.replicas > 0 && f.replicas > 0 {
				add("Of %s and %s, only one runs on the machine of kbench.", first.Name, f.Name)
			}
		}
		if !slices.ContainsFunc(s.Facts, func(f facts) bool { return !f.local }) {
			add("The brokers share their machine with kbench.")
		}
	}
	if stolen >= noticeableSteal {
		add("The hypervisor took up to %.0f %% of the machine's CPU time, in a run of %s.", stolen, stolenFrom)
	}
	return texts
}
