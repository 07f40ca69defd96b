package main

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"kserver/client/connflags"
	"kserver/cmd/kbench/internal/load"
	"kserver/cmd/kbench/internal/remote"
	"kserver/cmd/kbench/internal/report"
	"kserver/cmd/kbench/process"
	"kserver/internal/version"
)

// A worker is the process that --hosts or --remote-broker starts on another host. The messages, from the crew (>) and to it (<):
//
//	a load     > Job  < outcome, then for each run:  > Workload  < Window  > Window  < outcome
//	a broker   > Job  < (empty), then for each run:  > Window  > (empty)  < outcome
//
// A worker sends Window when it is ready, and starts when that comes back. So the clocks of the hosts need not agree.
// It stops and cleans up when its input ends.
type message struct {
	Job      *job      `json:"job,omitempty"`
	Workload *Workload `json:",omitempty"`
	Window   *window   `json:",omitempty"`
	outcome
	Failure *failure `json:",omitempty"`
	// Error is read by every release, so it reports a different one.
	Error string `json:"error,omitempty"`
}

// failure is an error of another process.
type failure struct {
	Text string
	Kind int // in failureKinds
}

// failureKinds holds the errors that keep their identity, from the mildest on. nil stands for all others.
var failureKinds = []error{errBehind, errStalled, nil, errUsage, errIntegrity}

func (f *failure) Error() string { return f.Text }
func (f *failure) Unwrap() error { return failureKinds[min(uint(f.Kind), uint(len(failureKinds)-1))] }

func (w *worker) reply(out outcome) {
	m := message{outcome: out}
	if out.err != nil {
		kind := slices.IndexFunc(failureKinds, func(kind error) bool { return errors.Is(out.err, kind) })
		if kind < 0 {
			kind = slices.Index(failureKinds, nil)
		}
		m.Failure = &failure{out.err.Error(), kind}
	}
	w.Send(m)
}

type job struct {
	Version    string `json:"version"`
	BrokerPID  int
	Workload   Workload // decides the topics
	Connection []string // flags
	// Environ has the crew's values of connectionVariables, and Cluster the id of the cluster that the crew has found with them.
	Environ map[string]string
	Cluster string
}

var connectionVariables = []string{
	connflags.EnvBootstrap, connflags.EnvUser, connflags.EnvPassword, connflags.EnvProfile, connflags.EnvFile,
}

// window is a load.Window that begins on arrival.
type window struct{ WarmUp, Duration time.Duration }

func (w *window) fromNow() load.Window { return load.NewWindow(w.WarmUp, w.Duration) }

// silenceTimeout is how long a worker and its crew wait for a sign of the other.
const silenceTimeout = 15 * time.Second

type worker struct{ *remote.Conn[message] }

func newWorkerCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "worker",
		Short:  "Serve a kbench on another host, through the standard input and output",
		Hidden: true,
		Args:   usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			w := &worker{Conn: remote.NewConn[message](cmd.InOrStdin(), cmd.OutOrStdout(), silenceTimeout)}
			ctx, stop := context.WithCancel(cmd.Context())
			defer stop()
			context.AfterFunc(w.Ended(), stop)
			if err := w.serve(ctx); err != nil {
				w.reply(outcome{err: err})
			}
			return nil
		},
	}
}

func (w *worker) serve(ctx context.Context) error {
	first, err := w.Receive(ctx)
	j := first.Job
	switch {
	case err != nil:
		return err
	case j == nil || j.Version != version.Number:
		w.Send(message{Error: "it has kbench " + version.Number + ", and all hosts need the same release"})
		return nil
	case j.BrokerPID > 0:
		return w.watchBroker(ctx, j.BrokerPID)
	}
	for _, name := range connectionVariables { // the host's own could select another cluster
		if err := os.Setenv(name, j.Environ[name]); err != nil {
			return err
		}
	}
	o, err := parseConnection(j.Connection)
	if err != nil {
		return err
	}
	o.Workload, o.wantCluster, o.awaitOthers = j.Workload, j.Cluster, w.awaitOthers
	s, err := begin(ctx, o)
	if err != nil {
		return err
	}
	defer s.close()
	for out := s.ready(); ; {
		w.reply(out)
		m, err := w.Receive(ctx)
		if err != nil || m.Workload == nil {
			return err
		}
		out = s.run(*m.Workload)
	}
}

// awaitOthers waits until all workers are ready.
func (w *worker) awaitOthers(ctx context.Context, next window) error {
	w.Send(message{Window: &next})
	_, err := w.Receive(ctx)
	return err
}

// watchBroker measures the costs of a process on this host, in each window that the crew sends.
func (w *worker) watchBroker(ctx context.Context, pid int) error {
	if _, err := process.Read(pid); err != nil {
		return err
	}
	w.Send(message{})
	for {
		m, err := w.Receive(ctx)
		if err != nil || m.Window == nil {
			return errors.Join(err, errInterrupted)
		}
		costs, result := startCosts(pid, false, m.Window.fromNow()), new(report.Result)
		_, err = w.Receive(ctx)
		if err = errors.Join(err, costs.stop(result)); err != nil {
			return err
		}
		w.reply(outcome{Result: result})
	}
}
