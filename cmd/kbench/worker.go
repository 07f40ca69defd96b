package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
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
//	a run      > Job  < Window  > Window  < Result
//	a search   > Job  < Load, then for each step:  > Step  < Window  > Window  < Step, Result
//	a broker   > Job  < (empty), then for each run:  > Window  > (empty)  < Result
//
// A worker sends Window when it is ready, and starts when that comes back. So the clocks of the hosts need not agree.
// A message with an Error is its last. It stops and cleans up when its input ends.
type message struct {
	Job    *job           `json:"job,omitempty"`
	Load   *searchLoad    `json:"load,omitempty"`
	Step   *report.Step   `json:"step,omitempty"`
	Window *window        `json:"window,omitempty"`
	Result *report.Result `json:"result,omitempty"`
	Error  string         `json:"error,omitempty"`
}

type job struct {
	Version   string   `json:"version"`
	Args      []string `json:"args,omitempty"` // of a kbench command
	Search    bool     `json:"search,omitempty"`
	BrokerPID int      `json:"broker_pid,omitempty"`
	// Environ has the crew's values of connectionVariables, and Cluster the id of the cluster that the crew has found with them.
	Environ map[string]string `json:"environ,omitempty"`
	Cluster string            `json:"cluster,omitempty"`
	// GroupPrefix begins the names of the worker's consumer groups, so that the crew can delete them if the worker is lost.
	GroupPrefix string `json:"group_prefix,omitempty"`
}

var connectionVariables = []string{
	connflags.EnvBootstrap, connflags.EnvUser, connflags.EnvPassword, connflags.EnvProfile, connflags.EnvFile,
}

// window is a load.Window that begins on arrival.
type window struct{ WarmUp, Duration time.Duration }

func (w *window) fromNow() load.Window { return load.NewWindow(w.WarmUp, w.Duration) }

// silenceTimeout is how long a worker and its crew wait for a sign of the other.
const silenceTimeout = 15 * time.Second

type worker struct {
	*remote.Conn[message]
	job    *job
	result *report.Result // of a run
}

type workerKey struct{}

// workerOf returns the worker that runs a command, or nil.
func workerOf(ctx context.Context) *worker {
	w, _ := ctx.Value(workerKey{}).(*worker)
	return w
}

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
			if err := w.serve(ctx); err != nil && w.result == nil {
				w.Send(message{Error: err.Error()})
			} else if w.result != nil {
				w.Send(message{Result: w.result})
			}
			return nil
		},
	}
}

func (w *worker) serve(ctx context.Context) error {
	first, err := w.Receive(ctx)
	w.job = first.Job
	switch {
	case err != nil:
		return err
	case w.job == nil || w.job.Version != version.Number:
		return fmt.Errorf("it has kbench %s, and all hosts need the same release", version.Number)
	case w.job.BrokerPID > 0:
		return w.watchBroker(ctx)
	}
	for _, name := range connectionVariables { // the host's own could select another cluster
		if err := os.Setenv(name, w.job.Environ[name]); err != nil {
			return err
		}
	}
	root := newRootCommand()
	root.SetOut(io.Discard)
	root.SetErr(io.Discard)
	root.SetArgs(w.job.Args)
	return root.ExecuteContext(context.WithValue(ctx, workerKey{}, w))
}

// checkCluster fails if an address such as localhost, or a file of this host, leads to another cluster than the crew's.
func (w *worker) checkCluster(ctx context.Context, c *connection) error {
	md, err := c.admin.BrokerMetadata(ctx)
	if err == nil && md.Cluster != w.job.Cluster {
		err = fmt.Errorf("from there, the same address leads to the cluster %s instead of %s", md.Cluster, w.job.Cluster)
	}
	return err
}

// awaitStart waits until all workers are ready.
func (w *worker) awaitStart(ctx context.Context, warmUp, duration time.Duration) error {
	w.Send(message{Window: &window{warmUp, duration}})
	_, err := w.Receive(ctx)
	return err
}

// serveSteps runs the steps of the crew's search.
func (w *worker) serveSteps(ctx context.Context, runner stepRunner) error {
	w.Send(message{Load: new(runner.describe())})
	for {
		m, err := w.Receive(ctx)
		if err != nil || m.Step == nil {
			return errors.Join(err, errInterrupted)
		}
		m.Result, err = runner.run(m.Step)
		if err != nil {
			return err
		}
		w.Send(m)
	}
}

// watchBroker measures the costs of a process on this host, in each window that the crew sends.
func (w *worker) watchBroker(ctx context.Context) error {
	if _, err := process.Read(w.job.BrokerPID); err != nil {
		return err
	}
	w.Send(message{})
	for {
		m, err := w.Receive(ctx)
		if err != nil || m.Window == nil {
			return errors.Join(err, errInterrupted)
		}
		costs, result := startCosts(w.job.BrokerPID, false, m.Window.fromNow()), new(report.Result)
		_, err = w.Receive(ctx)
		if err = errors.Join(err, costs.stop(result)); err != nil {
			return err
		}
		w.Send(message{Result: result})
	}
}
