package main

import "github.com/spf13/cobra"

func newE2ECommand() *cobra.Command {
	o := new(loadOptions)
	cmd := &cobra.Command{
		Use:   "e2e",
		Short: "Produce and consume concurrently, and measure end-to-end latency",
		Long: `Produce and consume concurrently, and measure each record's latency from its scheduled send time to its arrival.

Use --rate; without it, the latency only shows the length of the queues. Records carry their scheduled time, so producers
and consumers run in this process. With the raw driver, a request has one record unless --batch-size allows more.
With --groups, that many consumer groups of --consumers members each read all records and commit their offsets. The consumed
rate is then the sum of all groups, and --verify checks the first group.
With --backlog, the consumers pause after the warm-up until they lag by that much. The measurement begins when they resume.`,
		Example: `  kbench e2e -t tail -p 1 -r 1000 -d 10s --driver raw
  kbench e2e -t tail -p 6 -r 20000 --producers 2 --consumers 2 --verify
  kbench e2e -t mixed -p 100 -r 10000 --events --codec lz4 --groups 2 --consumers 2
  kbench e2e --temporary-topic -p 12 -r 20MB/s --backlog 1GB -d 1m`,
		Args: usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !o.common.raw() && !cmd.Flags().Changed("batch-size") {
				o.produce.BatchBytes = produceBatch
			}
			var c check
			c.rule(o.consume.consumers != 0, "--consumers must be 1 to %d", maxConsumers)
			o.validate(&c)
			return o.common.once(cmd, c)
		},
	}
	o.register(cmd.Flags(), 0, 0)
	cmd.Flags().Lookup("batch-size").DefValue = "16 KiB, or 0 with the raw driver"
	return cmd
}
