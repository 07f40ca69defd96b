package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"kserver/cmd/kbench/internal/openmessaging"
	"kserver/cmd/kbench/scenario"
)

func newRunCommand() *cobra.Command {
	o := &capacityOptions{held: held}
	cmd := &cobra.Command{
		Use:   "run WORKLOAD.yaml | RECORDED.scenario",
		Short: "Run recorded traffic, or a workload file of the OpenMessaging benchmark",
		Long: `Run recorded traffic, or a workload file of the OpenMessaging benchmark, on temporary topics.

A file of kbench record runs with all its topics at once, at --scale times its rates. The result says how close the load came to it.

The fields of an OpenMessaging file become flags, and flags on the command line override them. The command first names every
field that it cannot honour. With a producerRate, it measures as kbench e2e does; without one, it searches as kbench
capacity does. A producerRate of 10000000 or more means as fast as possible.
Driver files are not read: give their settings as flags, such as --acks, --linger, --batch-size and --replication-factor.`,
		Example: `  kbench run -b kafka-1:9092 shop.scenario --scale 0.5 -d 1m
  kbench run -b kafka-1:9092 1-topic-16-partitions-1kb.yaml --replication-factor 3 --linger 1ms
  kbench run -b kafka-1:9092 backlog-1-topic-16-partitions-1kb.yaml --backlog 1GiB -d 1m --report backlog.html`,
		Args: usageArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			searches, err := o.useFile(cmd, args[0])
			if err != nil {
				return err
			}
			if searches {
				return o.search(cmd)
			}
			var c check
			c.refuse(cmd.Flags(), "the workload has a rate", searchFlags...)
			o.common.temporaryByDefault()
			o.validate(&c)
			return o.common.once(cmd, c)
		},
	}
	o.register(cmd.Flags())
	return cmd
}

// useFile takes the workload from a file, and reports whether that asks for a search.
func (o *capacityOptions) useFile(cmd *cobra.Command, file string) (searches bool, _ error) {
	if scenario.IsFile(file) {
		return false, o.useScenario(file)
	}
	ownRate := cmd.Flags().Changed("rate")
	w, err := openmessaging.Read(file)
	if err == nil {
		err = o.applyFile(cmd, file, w)
	}
	if err != nil {
		return false, fmt.Errorf("%w: %w", errUsage, err)
	}
	return o.produce.rate.PerSecond == 0 && (w.Search || ownRate), nil
}

// applyFile sets the flags that the file defines and the command line does not.
func (o *capacityOptions) applyFile(cmd *cobra.Command, file string, w *openmessaging.Workload) error {
	f := cmd.Flags()
	ownPayload := f.Changed("events") || f.Changed("payload-file")
	ownConsumers := f.Changed("consumers")
	for _, flag := range w.Flags {
		if f.Changed(flag.Name) || ownPayload && (flag.Name == "record-size" || flag.Name == "random") {
			continue
		}
		if ownConsumers && o.consume.consumers == 0 && (flag.Name == "groups" || flag.Name == "backlog") {
			continue
		}
		if err := f.Set(flag.Name, flag.Value); err != nil {
			return fmt.Errorf("%s: %s: %w", file, flag.Field, err)
		}
	}
	if !ownConsumers && o.common.Partitions > 0 { // --partitions may be lower than the file's
		o.consume.consumers = min(o.consume.consumers, o.common.Partitions)
	}
	for _, note := range w.NotHonoured {
		o.common.warnings = append(o.common.warnings, "not honoured: "+note)
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: %s: not honoured: %s\n", file, note)
	}
	return nil
}
