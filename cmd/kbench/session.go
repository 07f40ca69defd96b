package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"kserver/cmd/kbench/integrity"
	"kserver/cmd/kbench/internal/limits"
	"kserver/cmd/kbench/internal/load"
	"kserver/cmd/kbench/internal/pace"
	"kserver/cmd/kbench/internal/report"
	"kserver/cmd/kbench/process"
	"kserver/internal/machine"
)

// session is one run in this process. One that has not run is also the runner of any number of further ones on its target.
type session struct {
	ctx     context.Context
	o       *commonOptions
	target  *target
	result  *report.Result
	window  load.Window
	end     int64 // when the measured time ended: the window's end or earlier
	stopped int64 // when the load had ended, with the wait for its responses

	incidents          *load.Incidents
	produced, consumed *load.Meter                 // nil if the run has no such side
	missing            int64                       // acknowledged records that had not reached the consumers at the end
	checkStored        func(context.Context) error // nil without acks=0
}

// newRun returns a non-zero id that distinguishes this run's records from those of other runs.
func newRun() uint64 { return rand.Uint64() | 1 }

// begin measures the machine if asked to, and opens the endpoint. The caller closes the session.
func begin(ctx context.Context, o *commonOptions) (*session, error) {
	s := &session{ctx: ctx, o: o, incidents: new(load.Incidents), result: &report.Result{
		Version: report.Version(), Started: time.Now().UTC().Truncate(time.Millisecond), Machine: report.ThisMachine(),
		Runs: []string{fmt.Sprintf("%016x", newRun())},
	}}
	if err := o.checkBrokerPID(); err != nil {
		return nil, err
	}
	if o.limits {
		l, err := limits.Measure(ctx, o.limitsDir, o.limitsTime)
		if err != nil {
			return nil, err
		}
		s.result.Limits = l
	}
	t, err := openTarget(ctx, o)
	if err != nil {
		return nil, err
	}
	t.remoteBrokers, err = o.remote.watchBrokers(ctx)
	if err != nil {
		t.close()
		return nil, err
	}
	s.target, s.result.Endpoint = t, t.endpoint
	if t.fewerReplicas {
		s.result.Warn("fewer replicas: the recorded topics have more than this cluster's %d broker(s)", t.endpoint.Brokers)
	}
	if have := t.endpoint.Replicas; o.Replication > 0 && have != o.Replication {
		s.result.Warn("setting not applied: the topic exists with %d replica(s), and --replication-factor is for a new one", have)
	}
	return s, nil
}

// newGroups returns the names of n consumer groups of a run, which the target deletes in the end.
func (s *session) newGroups(run uint64, n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprintf("%s-%x-%d", s.o.GroupPrefix, run, i))
	}
	s.target.groups = append(s.target.groups, names...)
	return names
}

func (s *session) close() { s.target.close() }

func (s *session) ready() outcome {
	return outcome{Result: s.result, Cores: min(machine.Cores(), cmp.Or(len(s.o.CPUs), machine.Cores()))}
}

func (s *session) run(w Workload) outcome {
	o := *s.o
	o.Workload = w
	one := &session{ctx: s.ctx, o: &o, target: s.target, incidents: new(load.Incidents), result: new(*s.result)}
	return one.finish(one.generate())
}

// newWindow returns the window of a run. With --start-at or --start-together, and in a worker, it first waits for the start.
func (s *session) newWindow(warmUp time.Duration) (load.Window, error) {
	duration := s.o.Duration
	if err := s.o.awaitOthers(s.ctx, window{warmUp, duration}); err != nil {
		return load.Window{}, err
	}
	if s.o.startAt.IsZero() {
		return load.NewWindow(warmUp, duration), nil
	}
	start := pace.At(s.o.startAt.Time)
	if late := time.Duration(pace.Now() - start); late > 0 {
		return load.Window{}, fmt.Errorf("this process was ready %s after --start-at; give a later time", report.Duration(late))
	}
	s.result.StartAt = s.o.startAt.UTC()
	return load.WindowAt(start, warmUp, duration), pace.SleepUntil(s.ctx, start)
}

// measure runs f, which generates the load. Meanwhile it samples the resource usage of broker and
// client, and shows the progress line that state returns.
func (s *session) measure(w load.Window, state func(since time.Duration) string, f func(ctx context.Context) error) error {
	ctx := s.ctx
	unpin, err := s.pin()
	if err != nil {
		return err
	}
	s.window = w
	stopLive := report.StartLive(os.Stderr, state)
	costs, lateness := startCosts(s.o.brokerPID, s.result.Endpoint.Local(), w), watchLateness(w)
	remoteCosts := s.target.remoteBrokers.measure(w)
	var costErr error
	run := func(ctx context.Context) error {
		err := f(ctx)
		s.stopped = pace.Now()
		if s.end = min(s.stopped, w.End); s.produced != nil && ctx.Err() == nil {
			s.end = w.End // producers with a rate return after their last record
		}
		s.result.Lateness, costErr = lateness(), errors.Join(costs.stop(s.result), remoteCosts(ctx, s.result))
		if s.o.FinalSync {
			costErr = errors.Join(costErr, addFinalSync(s.result.WholeMachine, w, unix.Sync, process.ReadAll))
		}
		return err
	}
	if meters := slices.DeleteFunc([]*load.Meter{s.produced, s.consumed}, func(m *load.Meter) bool { return m == nil }); len(meters) > 0 {
		err = s.target.watchForOutage(ctx, meters, run)
	} else {
		err = run(ctx)
	}
	if err == nil && s.checkStored != nil {
		err = s.checkStored(ctx)
	}
	stopLive()
	s.result.Interrupted = ctx.Err() != nil
	if s.result.Interrupted && errors.Is(err, context.Canceled) {
		err = nil
	}
	s.result.WarmUpSeconds, s.result.MeasuredFrom = seconds(w.From-w.Start), pace.Wall(w.From).UTC().Truncate(time.Millisecond)
	return errors.Join(cmp.Or(err, costErr), unpin())
}

// pin binds client and broker to the CPUs that --cpus and --broker-cpus name; unpin ends that.
func (s *session) pin() (unpin func() error, _ error) {
	client, err := process.Pin(os.Getpid(), s.o.CPUs)
	if err != nil {
		return nil, fmt.Errorf("--cpus: %w", err)
	}
	broker, err := process.Pin(s.o.brokerPID, s.o.brokerCPUs)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("--broker-cpus: %w", err), client())
	}
	return func() error { return errors.Join(client(), broker()) }, nil
}

func seconds(ns int64) float64 { return time.Duration(ns).Seconds() }

// flow turns a meter into figures.
func (s *session) flow(m *load.Meter, targetRate float64) *report.Flow {
	c := m.Counts()
	f := &report.Flow{
		Records: c.Records, Bytes: c.Bytes, TargetRate: targetRate, Failed: c.Failed, Unsent: c.Unsent,
		Latency: m.Latency.Total(), Errors: c.Errors,
	}
	if svc := m.Service.Total(); svc.Count > 0 {
		f.Service = &svc
	}
	if bytes, worst := m.Course(); len(bytes) > 0 {
		f.Series = &report.Series{Interval: load.CourseInterval, Bytes: bytes, Worst: worst}
	}
	if elapsed := seconds(s.end - s.window.From); elapsed > 0 {
		f.RecordsPerSecond = float64(c.Records) / elapsed
		f.BytesPerSecond = float64(c.Bytes) / elapsed
	}
	return f
}

// transactions turns the meter of transactions into figures.
func (s *session) transactions(m *load.Meter) *report.Transactions {
	c := m.Counts()
	t := &report.Transactions{Committed: c.Records, Failed: c.Failed, Latency: m.Latency.Total(), Commit: m.Service.Total(), Errors: c.Errors}
	if elapsed := seconds(s.end - s.window.From); elapsed > 0 {
		t.PerSecond = float64(c.Records) / elapsed
	}
	return t
}

// finish completes and judges the result. err is the error of the load, if any.
func (s *session) finish(err error) outcome {
	r, out := s.result, s.ready()
	if nothing(r.Produce) && nothing(r.Consume) && err != nil {
		return outcome{err: err}
	}
	out.CPUShare, out.BusyPercent, out.Lateness, out.CPUQuota = r.Client.Cores/float64(out.Cores), r.BusyPercent, r.Lateness, r.CPUQuota
	if p := r.Produce; p != nil {
		out.ProducersBehind = p.Failed+p.Unsent > 0 || !held(p.Records, p.Latency)
	}
	r.MeasuredSeconds = max(0, seconds(s.end-s.window.From))
	r.DivideCosts()
	out.err = s.judge(err)
	r.AgainstLimits()
	return out
}

// nothing reports whether a flow has no figure worth showing.
func nothing(f *report.Flow) bool {
	return f == nil || f.Records == 0 && f.Failed == 0 && f.Latency.Count == 0
}

// liveState returns the text of the live line for a flow.
func liveState(name string, m *load.Meter) func(since time.Duration) string {
	var last load.Counts
	return func(since time.Duration) string {
		c := m.Counts()
		interval := m.Latency.Rotate()
		records, bytes := float64(c.AllRecords-last.AllRecords), float64(c.AllBytes-last.AllBytes)
		last = c
		text := fmt.Sprintf("%s %s records/s  %s", name, report.Count(records/since.Seconds()), report.Rate(bytes/since.Seconds()))
		if interval.Count > 0 {
			text += fmt.Sprintf("  p50 %s  p99 %s", report.Duration(interval.P50), report.Duration(interval.P99))
		}
		if c.Failed > 0 {
			text += fmt.Sprintf("  %d failed", c.Failed)
		}
		return clock(m.Window) + "  " + text
	}
}

// clock returns the time of the run for the live line.
func clock(w load.Window) string {
	now := pace.Now()
	switch {
	case now < w.From:
		return fmt.Sprintf("warm-up %.0fs", seconds(w.From-now))
	case w.End-w.From >= int64(unlimited):
		return fmt.Sprintf("%.0fs", seconds(now-w.From))
	case now >= w.End:
		return "waiting for responses"
	}
	return fmt.Sprintf("%.0f/%.0fs", seconds(now-w.From), seconds(w.End-w.From))
}

// writeManifest writes the acknowledged ranges to the --manifest file, if that flag is set.
func (s *session) writeManifest(m *integrity.Manifest) error {
	if s.o.Manifest == "" || m == nil {
		return nil
	}
	text, _ := json.Marshal(m) // it has only numbers and a string
	if err := os.WriteFile(s.o.Manifest, append(text, '\n'), 0o666); err != nil {
		return fmt.Errorf("write manifest: %w", err)
	}
	return nil
}
