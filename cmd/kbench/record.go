package main

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"time"

	"github.com/spf13/cobra"

	"kserver/cmd/kbench/internal/record"
	"kserver/cmd/kbench/scenario"
)

// recordOptions holds the options of kbench record.
type recordOptions struct {
	common             commonOptions // only those of the connection
	out                string
	topics             string
	names, singleBatch bool
	maxBytes           largeBytesFlag
}

func newRecordCommand() *cobra.Command {
	o := &recordOptions{maxBytes: 64 << 20}
	cmd := &cobra.Command{
		Use:   "record",
		Short: "Describe the traffic of a running cluster, for compare and capacity",
		Long: `Describe the traffic of a running cluster in a scenario file, which compare, capacity and run generate again.

The command only reads. It joins no group, commits nothing, and samples at most --max-bytes of the new records, plus one batch.
It needs Describe on the topics and groups, and Read and DescribeConfigs on the topics.

The file has rates, sizes, codecs and counts. It holds no key, value or header, no address, no name of a group, and the names of
topics only with --names. It says what could not be seen, and what is assumed instead. You can edit it.`,
		Example: `  kbench record -b kafka-1:9092 -d 5m --out shop.scenario
  kbench compare kserver=new-1:9092 kafka=test-1:9092 shop.scenario
  kbench capacity -b new-1:9092 shop.scenario`,
		Args: usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd) },
	}
	f := cmd.Flags()
	o.common.registerConnection(f)
	f.DurationVarP(&o.common.Duration, "duration", "d", time.Minute, "how long to record")
	f.StringVar(&o.out, "out", "", "write the scenario to this `file` instead of printing it; the name must end in "+scenario.Extension)
	f.StringVar(&o.topics, "topics", "", "record only the topics whose whole name matches this regular `expression`")
	f.BoolVar(&o.names, "names", false, "write the names of the busiest topics into the file")
	f.BoolVar(&o.singleBatch, "one-batch-per-request", false, "the producers send one partition in each request, as librdkafka does")
	f.Var(&o.maxBytes, "max-bytes", "bytes of records to sample, in all")
	return cmd
}

func (o *recordOptions) run(cmd *cobra.Command) error {
	var c check
	o.common.validateConnection(&c)
	(&outputs{jsonFile: o.out}).validate(&c)
	c.rule(o.out == "" || scenario.IsFile(o.out), "--out: %v", scenario.ErrExtension)
	c.rule(o.common.Duration >= time.Second && o.common.Duration <= unlimited, "--duration must be 1s to 24h")
	c.rule(o.maxBytes >= 64<<10 && o.maxBytes <= 1<<30, "--max-bytes must be 64 KiB to 1 GiB")
	options := record.Options{
		Duration: o.common.Duration, Timeout: o.common.Timeout, MaxBytes: int64(o.maxBytes), Names: o.names, SingleBatch: o.singleBatch,
		Progress: func(stage, of int) { fmt.Fprintf(cmd.ErrOrStderr(), "recorded %d %%\n", 100*stage/of) },
	}
	if o.topics != "" {
		var err error
		options.Topics, err = regexp.Compile("^(?:" + o.topics + ")$")
		c.rule(err == nil, "--topics: %v", err)
	}
	if err := c.err(); err != nil {
		return err
	}
	conn, err := connect(cmd.Context(), &o.common)
	if err != nil {
		return err
	}
	defer conn.close()
	text, err := record.Run(cmd.Context(), conn.client, options)
	if err != nil {
		return err
	}
	if o.out == "" {
		_, err = io.WriteString(cmd.OutOrStdout(), text)
		return err
	}
	return os.WriteFile(o.out, []byte(text), 0o644)
}
