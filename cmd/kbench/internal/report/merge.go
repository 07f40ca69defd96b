package report

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strings"

	"kserver/cmd/kbench/integrity"
	"kserver/cmd/kbench/internal/latency"
)

// ReadMerged reads the results in these files. If there are several, they must come from processes that
// loaded one cluster at the same time, and it returns their sum.
func ReadMerged(files []string) (*Result, error) {
	var sum *Result
	seen := make(map[string]bool)
	readers := make(map[string]int) // the runs that both write and read a topic
	for _, file := range files {
		err := readEach(file, func(r *Result) error {
			for _, id := range r.Runs {
				if seen[id] {
					return errors.New("it holds a run that was given before")
				}
				seen[id] = true
			}
			if topic := r.Endpoint.Topic; r.Command == "e2e" {
				if readers[topic]++; readers[topic] == 2 {
					r.Warn("shared topic: several runs have used %s, so their consumers may also count each other's records; "+
						"--temporary-topic prevents that", topic)
				}
			}
			if sum == nil {
				sum = r
				return nil
			}
			if err := sum.mergeable(r); err != nil {
				return err
			}
			return sum.sum(r)
		})
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
	}
	return sum, nil
}

// readEach visits the results of a file, of which there must be at least one.
func readEach(file string, visit func(*Result) error) error {
	f, err := os.Open(file)
	if err != nil {
		return errors.Unwrap(err)
	}
	defer f.Close()
	decoder := json.NewDecoder(bufio.NewReader(f))
	for first := true; ; first = false {
		r := new(Result)
		if err := decoder.Decode(r); err == io.EOF && !first {
			return nil
		} else if err != nil || r.Command == "" {
			return fmt.Errorf("it is not the --json output of a run: %w", cmp.Or(err, errors.New("it names no command")))
		}
		if err := visit(r); err != nil {
			return err
		}
	}
}

// mergeable returns why r and other do not add up to one measurement.
func (r *Result) mergeable(other *Result) error {
	const tolerance = 0.01 // seconds
	for _, x := range []*Result{r, other} {
		switch {
		case x.Error != "":
			return fmt.Errorf("the run on %s has failed, so the sum would be wrong: %s", x.Machine.Host, x.Error)
		case x.Interrupted:
			return fmt.Errorf("the run on %s was interrupted, so the sum would be wrong", x.Machine.Host)
		case x.StartAt.IsZero():
			return errors.New("only runs with --start-at can be merged")
		}
	}
	switch {
	case r.Command != other.Command || len(r.flows()) != len(other.flows()) || (r.Produce == nil) != (other.Produce == nil) ||
		(r.EndToEnd == nil) != (other.EndToEnd == nil) || (r.Transactions == nil) != (other.Transactions == nil):
		return errors.New("it measures something else than the first result; merge producers and consumers separately")
	case r.Endpoint.ClusterID != other.Endpoint.ClusterID:
		return errors.New("it comes from another cluster than the first result")
	case !r.StartAt.Equal(other.StartAt) || math.Abs(r.WarmUpSeconds-other.WarmUpSeconds) > tolerance ||
		math.Abs(r.MeasuredSeconds-other.MeasuredSeconds) > tolerance:
		return errors.New("it covers another time than the first result; the runs must share --start-at, --warm-up and --duration")
	}
	return nil
}

// Merge returns the sum of the results of processes that were started together. Unlike ReadMerged, it accepts failed runs, and
// the sum has then failed in the same way. It changes the results.
func Merge(results []*Result) (*Result, error) {
	var failed *Result // in the worst way
	var backlog *Backlog
	var verified *integrity.Report
	seconds := 0.0
	for _, r := range results {
		if r.Error != "" && (failed == nil || !r.Overloaded) {
			failed = &Result{Error: r.Machine.Host + ": " + r.Error, Overloaded: r.Overloaded}
		}
		seconds, backlog, verified = max(seconds, r.MeasuredSeconds), backlog.with(r.Backlog), verified.With(r.Integrity)
	}
	// Only some hosts may have consumers of recorded traffic.
	slices.SortStableFunc(results, func(a, b *Result) int { return len(b.flows()) - len(a.flows()) })
	sum := results[0]
	for _, r := range results[1:] {
		if err := sum.sum(r); err != nil {
			return nil, err
		}
	}
	sum.MeasuredSeconds, sum.Backlog, sum.Warnings = seconds, backlog, slices.Compact(slices.Sorted(slices.Values(sum.Warnings)))
	sum.Integrity = verified
	for _, f := range sum.flows() {
		if seconds > 0 { // a consumer that stops at the end may take longer than another
			f.RecordsPerSecond, f.BytesPerSecond = float64(f.Records)/seconds, float64(f.Bytes)/seconds
		}
	}
	switch {
	case failed == nil:
	case failed.Overloaded:
		sum.WithholdLatencies(errors.New(failed.Error))
	default:
		sum.WithholdFigures(errors.New(failed.Error))
	}
	sum.Overloaded = failed != nil && failed.Overloaded
	return sum, nil
}

// with returns the sum of two backlogs that drain at the same time. Either may be nil.
func (b *Backlog) with(other *Backlog) *Backlog {
	if b == nil || other == nil {
		return cmp.Or(b, other)
	}
	sum := &Backlog{Bytes: b.Bytes + other.Bytes}
	if b.Drained && other.Drained {
		sum.Drained, sum.Seconds = true, max(b.Seconds, other.Seconds)
		sum.BytesPerSecond = (b.BytesPerSecond*b.Seconds + other.BytesPerSecond*other.Seconds) / sum.Seconds
	}
	return sum
}

// sum adds a result that has no flow that r lacks.
func (r *Result) sum(other *Result) error {
	r.Runs = append(r.Runs, other.Runs...)
	var errs []error
	merge := func(into, from *latency.Summary) {
		if into != nil && from != nil {
			var err error
			*into, err = latency.Merge(*into, *from)
			errs = append(errs, err)
		}
	}
	for i, from := range other.flows() {
		f := r.flows()[i]
		f.add(from)
		merge(&f.Latency, &from.Latency)
		merge(f.Service, from.Service)
	}
	merge(r.EndToEnd, other.EndToEnd)
	r.Replay = addReplayed(r.Replay, other.Replay)
	if t, from := r.Transactions, other.Transactions; t != nil {
		t.Committed, t.PerSecond = t.Committed+from.Committed, t.PerSecond+from.PerSecond
		merge(&t.Latency, &from.Latency)
		merge(&t.Commit, &from.Commit)
	}
	if t := other.Throttled; t != nil {
		before := cmp.Or(r.Throttled, new(Throttled))
		r.Throttled = &Throttled{before.Responses + t.Responses, max(before.Longest, t.Longest)}
	}
	if r.Endpoint.Topic != other.Endpoint.Topic {
		r.Endpoint.Topic = "several"
	}
	if a, b := &r.Endpoint, &other.Endpoint; a.Durability != b.Durability || a.Replication() != b.Replication() {
		a.Durability, a.Replicas, a.MinInSync = "not the same in all runs", 0, 0
	}
	if r.Producer != nil && other.Producer != nil && *r.Producer != *other.Producer {
		other.Warn("settings differ: %s also ran with %v", other.Machine.Host, other.Producer)
	}
	// What belongs to one process or one machine has no sum.
	r.Client = Cost{CPUSeconds: r.Client.CPUSeconds + other.Client.CPUSeconds, Cores: r.Client.Cores + other.Client.Cores}
	r.Broker, r.OtherCores, r.Limits, r.OfLimits, r.Integrity, r.Backlog, r.StolenPercent, r.BusyPercent = nil, nil, nil, nil, nil, nil, 0, 0
	r.WholeMachine, r.CPUQuota = nil, nil
	if a, b := r.Lateness, other.Lateness; a != nil && b != nil { // the latest process stands for all
		r.Lateness = &Lateness{max(a.P99, b.P99), max(a.Max, b.Max)}
	} else {
		r.Lateness = nil
	}
	r.Warnings = slices.DeleteFunc(append(r.Warnings, other.Warnings...), func(w string) bool { return strings.HasPrefix(w, fewSamples) })
	r.WarnOfFewSamples()
	return cmp.Or(errs...)
}

// add adds everything but the latencies and the errors.
func (f *Flow) add(other *Flow) {
	f.Failed, f.Unsent = f.Failed+other.Failed, f.Unsent+other.Unsent
	f.Records, f.Bytes = f.Records+other.Records, f.Bytes+other.Bytes
	if f.TargetRate == 0 || other.TargetRate == 0 { // as fast as possible
		f.TargetRate = 0
	} else {
		f.TargetRate += other.TargetRate
	}
	f.RecordsPerSecond, f.BytesPerSecond = f.RecordsPerSecond+other.RecordsPerSecond, f.BytesPerSecond+other.BytesPerSecond
	a, b := f.Series, other.Series
	if a == nil || b == nil || len(a.Bytes) != len(b.Bytes) || len(a.Worst) != len(b.Worst) {
		f.Series = nil
		return
	}
	for i := range a.Bytes {
		a.Bytes[i] += b.Bytes[i]
	}
	for i := range a.Worst {
		a.Worst[i] = max(a.Worst[i], b.Worst[i])
	}
}
