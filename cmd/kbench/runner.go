package main

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"kserver/cmd/kbench/internal/report"
	"kserver/internal/machine"
)

// runner runs workloads on the same topics, one after the other: a session in this process, and a crew on other hosts.
type runner interface {
	ready() outcome // without figures
	run(Workload) outcome
	close()
}

// outcome is what a run yields.
type outcome struct {
	Result *report.Result // nil if the run has failed before it had figures
	err    error

	// These describe the machine of the load. A search needs them also if a failure has removed the figures of Result.
	Cores                 int
	CPUShare, BusyPercent float64 // kbench's share of the cores, and the use of the whole machine
	Lateness              *report.Lateness
	CPUQuota              *machine.Throttling
	ProducersBehind       bool
}

// open returns the runner of the workload, unless a check has failed. The caller closes it.
func (o *commonOptions) open(ctx context.Context, c check) (runner, error) {
	o.checkShares(&c, len(o.remote.hosts))
	if len(c) > 0 {
		return nil, c.err()
	}
	if len(o.remote.hosts) > 0 {
		return startCrew(ctx, o)
	}
	return begin(ctx, o)
}

// once runs the workload as a whole command.
func (o *commonOptions) once(cmd *cobra.Command, c check) error {
	r, err := o.open(cmd.Context(), c)
	if err != nil {
		return err
	}
	defer r.close()
	return o.conclude(cmd, r.run(o.Workload))
}

// conclude prints and writes the result of a command, and returns its error.
func (o *commonOptions) conclude(cmd *cobra.Command, out outcome) error {
	r := out.Result
	if r == nil {
		return out.err
	}
	r.Command, r.Args, r.Labels, r.Warnings = cmd.Name(), os.Args[1:], o.labels, slices.Concat(o.warnings, r.Warnings)
	r.Settings = map[string]any{}
	o.flags.VisitAll(func(f *pflag.Flag) { r.Settings[f.Name] = f.Value.String() })
	delete(r.Settings, "help")
	err := cmp.Or(out.err, failIfNothingDue(r))
	return errors.Join(err, o.write(cmd.OutOrStdout(), r))
}
