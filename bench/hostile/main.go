package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"kserver/bench/internal/launch"
	"kserver/bench/internal/program"
	"kserver/cmd/kbench/integrity"
)

// command starts the broker. Files of deleted topics are removed quickly, so that descriptors can
// be counted at the end.
const command = launch.DefaultCommand + " --override log.segment.delete.delay.ms=500"

type options struct {
	launch.Options
	endpoint   string
	pid        int
	brokerLog  string
	inputs     int
	kinds      []string
	seed       uint64
	maxRSS     string
	maxRSSSize int64
	rate       float64
	recordSize int
	quiet      time.Duration
	nice       int
	mostTimes  float64
}

func main() { program.Main(newCommand()) }

func newCommand() *cobra.Command {
	o := new(options)
	cmd := &cobra.Command{
		Use: "hostile", Short: "Attack a broker with hostile input and verify that it keeps serving other clients",
		Long: "Attack a broker with hostile input and verify that it keeps serving other clients.\n\nKinds of attack:\n" + kindTable(),
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.validate(); err != nil {
				return err
			}
			return run(cmd.Context(), o, cmd.OutOrStdout())
		},
	}
	o.AddFlags(cmd, command)
	f := cmd.Flags()
	f.StringVar(&o.endpoint, "endpoint", "", "attack the broker at this host:port instead of starting one; needs --broker-pid")
	f.IntVar(&o.pid, "broker-pid", 0, "process id of the broker at --endpoint")
	f.StringVar(&o.brokerLog, "broker-log", "", "log file of the broker at --endpoint, searched for panics")
	f.IntVar(&o.inputs, "inputs", 20_000, "total number of hostile inputs")
	f.StringSliceVar(&o.kinds, "kinds", nil, "only these kinds: "+strings.Join(kindNames(), ", "))
	f.Uint64Var(&o.seed, "seed", 0, "seed of all inputs, 0 for a random seed")
	f.StringVar(&o.maxRSS, "max-rss", "200MiB", "limit on the broker's resident memory; a build with the race detector needs more")
	f.Float64Var(&o.rate, "rate", 2000, "records per second of the well-behaved client")
	f.IntVar(&o.recordSize, "record-size", 200, "size of a record value in bytes")
	f.IntVar(&o.nice, "attacker-nice", 10,
		"niceness of the attacking process, so that the broker and the well-behaved client get the CPU first")
	f.DurationVar(&o.quiet, "quiet", 10*time.Second, "duration of the baseline without an attack, after a warm-up of a fifth of that")
	f.Float64Var(&o.mostTimes, "max-times", 0,
		"maximum ratio of the well-behaved client's p99 during the attack to its baseline, 0 for no limit; needs an idle machine")
	cmd.AddCommand(newAttackCommand())
	return cmd
}

func kindTable() string {
	var b strings.Builder
	for _, k := range kinds {
		fmt.Fprintf(&b, "  %-10s %s\n", k.name, k.about)
	}
	return b.String()
}

func (o *options) validate() error {
	size, err := humanize.ParseBytes(o.maxRSS)
	if err != nil {
		return fmt.Errorf("--max-rss: %w", err)
	}
	o.maxRSSSize = int64(size)
	for _, name := range o.kinds {
		if !slices.Contains(kindNames(), name) {
			return fmt.Errorf("--kinds: %q is not one of %q", name, kindNames())
		}
	}
	switch {
	case (o.endpoint == "") != (o.pid == 0):
		return errors.New("--endpoint and --broker-pid must be used together")
	case o.endpoint == "" && o.brokerLog != "":
		return errors.New("--broker-log needs --endpoint")
	case o.inputs < 1 || o.rate <= 0 || o.quiet < 0 || o.mostTimes < 0:
		return errors.New("--inputs and --rate must be positive, --quiet and --max-times not negative")
	case o.recordSize < integrity.StampSize:
		return fmt.Errorf("--record-size must be at least %d", integrity.StampSize)
	}
	if o.seed == 0 {
		o.seed = rand.Uint64()
	}
	return nil
}
