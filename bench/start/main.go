// Start measures a broker's startup time and idle resource usage. Every command takes any broker's command line (--cmd).
//
//	go run ./bench/start               exec to the first acknowledged record of a new topic, idle memory, the time to stop and
//	                                   to start again, the size of the executable                                (fresh.go)
//	go run ./bench/start partitions    starts with many partitions: time to serve, memory, descriptors    (partitions.go,
//	                                   restart.go, load.go)
//	go run ./bench/start idle          memory of each partition, connection and group member that does nothing    (idle.go)
//
// Connecting is polled every 0.2 ms, requests are encoded by hand, and no client library waits in between, so that the
// figures are the broker's. The exit code is 1 when a figure exceeds its --max option.
package main

import (
	"time"

	"github.com/spf13/cobra"

	"kserver/bench/internal/program"
)

const (
	topic    = "start"
	clientID = "start"
	timeout  = 5 * time.Minute
)

func main() { program.Main(newCommand()) }

func newCommand() *cobra.Command {
	o := new(freshOptions)
	cmd := &cobra.Command{
		Use: "start", Short: "Measure a broker's startup time and idle resource usage", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context(), cmd.OutOrStdout()) },
	}
	o.addFlags(cmd)
	cmd.AddCommand(newPartitionsCommand(), newIdleCommand())
	return cmd
}
