package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"kserver/bench/internal/launch"
	"kserver/bench/internal/network"
	"kserver/bench/internal/program"
	"kserver/cmd/kbench/integrity"
)

const (
	topic = "killloop"
	// drainTimeout is how long the producers may wait for their outstanding responses after the last restart.
	drainTimeout = 60 * time.Second
)

type options struct {
	launch.Options
	cycles       int
	partitions   int
	producers    int
	recordSize   int
	rate         float64
	minUp, maxUp time.Duration
	early        float64
	usualClient  bool
	maxRestart   time.Duration
	startTimeout time.Duration
	seed         uint64
	jsonFile     string
	powerLoss    string
	diskBytes    int64
	journalBytes int64
	journalDisk  bool
	logDirs      int
	unsynced     bool
	transactions int
	churn        int

	// These options apply only to a cluster.
	nodes      int
	faultNames []string
	isolated   bool
	inside     bool // this is the copy that --isolated starts
	faults     []fault
	duration   time.Duration
	maxMedian  time.Duration
	maxGap     time.Duration
}

func main() { program.Main(newCommand()) }

func newCommand() *cobra.Command {
	o := new(options)
	cmd := &cobra.Command{
		Use: "killloop", Short: "Kill a broker under load and verify that no acknowledged record is lost or duplicated",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.nodes > 1 && !cmd.Flags().Changed("cmd") {
				o.Command = launch.NodeCommand(false, o.nodes, "log.dirs={dir}", "io.backend={backend}")
			}
			if o.logDirs > 1 {
				o.Command = withLogDirs(o.Command, o.logDirs)
			}
			if o.journalBytes > 0 {
				o.Command += fmt.Sprint(" --override log.journal.max.bytes=", o.journalBytes)
			}
			if o.unsynced {
				o.Command += fmt.Sprint(" --override log.flush.interval.messages=", int64(math.MaxInt64))
			}
			if o.duration > 0 && !cmd.Flags().Changed("cycles") {
				o.cycles = 1 // --duration ends the run
			}
			if o.isolated && !cmd.Flags().Changed("faults") {
				o.faultNames = isolatedFaults
			}
			if err := o.validate(); err != nil {
				return err
			}
			if o.isolated {
				return runIsolated(cmd, o)
			}
			err := run(cmd.Context(), o, cmd.OutOrStdout())
			if errors.Is(err, errNoPower) {
				_, err = fmt.Fprintln(cmd.ErrOrStderr(), "killloop: skipped:", err)
			}
			return err
		},
	}
	o.AddFlags(cmd, launch.DefaultCommand)
	f := cmd.Flags()
	f.IntVarP(&o.cycles, "cycles", "n", 50, "number of times that the broker is killed")
	f.IntVar(&o.partitions, "partitions", 6, "partitions of the topic")
	f.IntVar(&o.producers, "producers", 4, "number of producers")
	f.IntVar(&o.recordSize, "record-size", 200, "size of a record value in bytes")
	f.Float64Var(&o.rate, "rate", 20_000, "total records per second of all producers")
	f.BoolVar(&o.usualClient, "usual-client", false, "use the client library's default retry backoff instead of a shorter one")
	f.DurationVar(&o.minUp, "min-up", 100*time.Millisecond, "shortest time from serving to the kill")
	f.DurationVar(&o.maxUp, "max-up", 1200*time.Millisecond, "longest time from serving to the kill")
	f.Float64Var(&o.early, "early", 0.2, "fraction of the cycles with an additional kill while the broker is starting")
	f.DurationVar(&o.maxRestart, "max-restart", time.Second, "longest time from exec to serving; 0 is no limit")
	f.DurationVar(&o.startTimeout, "start-timeout", 60*time.Second, "give up when a start takes longer")
	f.Uint64Var(&o.seed, "seed", 0, "seed of the random kill times, 0 for a random seed")
	f.StringVar(&o.powerLoss, "power-loss", "",
		"ext4 or xfs: keep the data on a separate file system of this type, for power losses; a single node has one at each kill (needs root)")
	f.Int64Var(&o.diskBytes, "disk-bytes", 2<<30, "size of that file system")
	f.Int64Var(&o.journalBytes, "journal-bytes", 0,
		"size of the commit journal, 0 for the broker's default; a broker is often killed before it has created a large one")
	f.BoolVar(&o.journalDisk, "journal-disk", false, "with --power-loss: keep the commit journal on a second file system")
	f.IntVar(&o.logDirs, "log-dirs", 1, "log directories of each node, on one file system")
	f.BoolVar(&o.unsynced, "unsynced", false, "use Kafka's flush setting: acknowledge records without a sync")
	f.IntVar(&o.churn, "churn", 0, "number of clients that also create, write, reassign, verify and delete topics")
	f.IntVar(&o.transactions, "transactions", 0, "number of clients that also copy records in transactions, each with a transactional id")
	f.IntVar(&o.nodes, "nodes", 1, "number of nodes; with 3 or more, each of --faults is injected -n times")
	f.StringSliceVar(&o.faultNames, "faults", []string{actKill},
		"kill, stop, pause, roll (restarts of all nodes in turn), power, blackout (power loss of all nodes), "+
			"or with --isolated: cut, deaf, mute, alone, uncontrolled, full, dead; "+
			"the fault hits the node that leads most partitions; with the suffix @controller, that node also leads the quorum")
	f.BoolVar(&o.isolated, "isolated", false, "give each node its own network and disk, and by default inject their faults too (needs root)")
	f.BoolVar(&o.inside, "inside", false, "use the namespaces of this process")
	f.Lookup("inside").Hidden = true
	f.DurationVar(&o.duration, "duration", 0, "inject faults for this long, and then finish the current round")
	f.DurationVar(&o.maxMedian, "max-median", 0,
		"limit on the median time per fault during which a partition accepts no writes; 0 is no limit")
	f.DurationVar(&o.maxGap, "max-gap", 0, "limit on the longest time during which a partition accepts no writes; 0 is no limit")
	f.StringVar(&o.jsonFile, "json", "", "also write the result to this file")
	cmd.MarkFlagsMutuallyExclusive("cmd", "log-dirs")
	return cmd
}

// withLogDirs replaces the log directory of a default command with n directories below it.
func withLogDirs(command string, n int) string {
	dirs := make([]string, n)
	for i := range dirs {
		dirs[i] = fmt.Sprint("{dir}/", i+1)
	}
	list := strings.Join(dirs, ",")
	return strings.NewReplacer("log.dirs {dir} ", "log.dirs "+list+" ", "log.dirs={dir} ", "log.dirs="+list+" ").Replace(command)
}

// runIsolated repeats the command in new namespaces, and there runs the cluster.
func runIsolated(cmd *cobra.Command, o *options) error {
	ctx := cmd.Context()
	if !o.inside {
		if err := network.Check(ctx); err != nil {
			return err
		}
		return network.Isolated(ctx, append([]string{"--inside"}, os.Args[1:]...)...)
	}
	if err := network.Create(ctx, o.nodes); err != nil {
		return err
	}
	o.Host, o.Port, o.Command = network.Host, network.BrokerPort, network.Enter+o.Command
	return runCluster(ctx, o, cmd.OutOrStdout())
}

func (o *options) validate() error {
	switch {
	case o.cycles < 1 || o.partitions < 1 || o.producers < 1 || o.producers > 256:
		return errors.New("--cycles and --partitions must be at least 1, --producers 1 to 256")
	case o.transactions < 0 || o.transactions > 64 || o.churn < 0 || o.churn > 64:
		return errors.New("--transactions and --churn must be 0 to 64")
	case o.isolated && (o.nodes < 3 || o.nodes > 15 || o.Port != 0):
		return errors.New("--isolated needs --nodes 3 to 15, and takes no --port")
	case o.recordSize < integrity.StampSize:
		return fmt.Errorf("--record-size must be at least %d", integrity.StampSize)
	case o.minUp < 0 || o.maxUp < o.minUp || o.rate <= 0 || o.early < 0 || o.early > 1:
		return errors.New("--min-up and --max-up must be a valid range, --rate must be positive, and --early must be 0 to 1")
	}
	if o.powerLoss != "" && o.powerLoss != "ext4" && o.powerLoss != "xfs" {
		return fmt.Errorf("--power-loss %s: must be ext4 or xfs", o.powerLoss)
	}
	if o.journalDisk && o.powerLoss == "" {
		return errors.New("--journal-disk needs --power-loss")
	}
	if o.seed == 0 {
		o.seed = rand.Uint64()
	}
	if o.nodes <= 1 {
		if o.lossy() && o.transactions > 0 {
			return errors.New("--transactions: a single node with --unsynced may lose transactions in a power loss")
		}
		return nil
	}
	if o.nodes < 3 {
		return errors.New("--nodes must be 1 or at least 3")
	}
	var err error
	if o.faults, err = parseFaults(o.faultNames, o.isolated); err != nil {
		return err
	}
	has := func(act string) bool {
		return slices.ContainsFunc(o.faults, func(f fault) bool { return f.act == act })
	}
	switch {
	case (has(actPower) || has(actBlackout)) != (o.powerLoss != ""):
		return errors.New("in a cluster, --power-loss and the faults power and blackout need each other")
	case has(actBlackout) && o.unsynced:
		return errors.New("--faults blackout: a cluster with --unsynced may lose records when all nodes lose power")
	}
	return nil
}

// lossy reports whether a fault may lose acknowledged records. Each producer then writes to one partition: after a
// loss it starts a new epoch, in which the broker would not recognize its retries to other partitions.
func (o *options) lossy() bool { return o.unsynced && o.powerLoss != "" && o.nodes <= 1 }

// result is what a run found.
type result struct {
	Command    string           `json:"command"`
	Seed       uint64           `json:"seed,string"`
	PowerLoss  string           `json:"power_loss,omitempty"` // the file system that lost its power each time
	Nodes      int              `json:"nodes,omitempty"`      // of a cluster
	Faults     []faultRun       `json:"faults,omitempty"`
	ReadAgain  int64            `json:"read_again,omitempty"` // records that reached the consumer group more than once
	Kills      int              `json:"kills"`                // of a serving broker
	EarlyKills int              `json:"early_kills"`          // of a broker that was starting
	Connect    launch.Summary   `json:"connect"`              // exec to the response to ApiVersions, restarts only
	Serving    launch.Summary   `json:"serving"`              // exec to the end offset of every partition
	FirstAck   launch.Summary   `json:"first_ack"`            // exec to the first record a producer got acknowledged
	Attempted  int64            `json:"attempted"`
	Failed     int64            `json:"failed"`    // records that failed in the client; they may or may not be in the log
	Uncertain  int64            `json:"uncertain"` // always 0: every acknowledged record must survive a power loss
	Errors     map[string]int64 `json:"errors,omitempty"`
	EndOffsets int64            `json:"end_offsets"` // sum over the partitions
	LogBytes   int64            `json:"log_bytes"`   // read back
	Integrity  integrity.Report `json:"integrity"`

	Transactions *transactions `json:"transactions,omitempty"`
	Churn        *churned      `json:"churn,omitempty"`
}

// verdict returns the failed checks, or nil.
func (r *result) verdict(o *options) error {
	errs := r.tooSlow(o.maxMedian, o.maxGap)
	i := &r.Integrity
	if !i.OK() {
		errs = append(errs, fmt.Errorf("%d lost, %d repeated, %d out of order, %d corrupt", i.Lost, i.Duplicate, i.Disorder, i.Corrupt))
	}
	if i.OffsetGaps > 0 || i.Foreign > 0 {
		errs = append(errs, fmt.Errorf("%d gaps between offsets, %d records that no producer wrote", i.OffsetGaps, i.Foreign))
	}
	if i.Records == 0 {
		errs = append(errs, errors.New("no record was read back"))
	}
	if err := r.Transactions.verdict(); err != nil {
		errs = append(errs, err)
	}
	if r.Failed > 0 {
		errs = append(errs, fmt.Errorf("%d records failed in the client", r.Failed))
	}
	if limit := float64(o.maxRestart.Milliseconds()); limit > 0 && r.Serving.MaxMs > limit {
		errs = append(errs, fmt.Errorf("the broker took %.0f ms to serve after a restart (limit %.0f ms)", r.Serving.MaxMs, limit))
	}
	return errors.Join(errs...)
}

func (r *result) write(out io.Writer, verdict error) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0) // buffers until Flush, which returns any write error
	i := &r.Integrity
	if r.Nodes > 1 {
		fmt.Fprintf(w, "faults\t%d under load, %d nodes; seed %d\n", len(r.Faults), r.Nodes, r.Seed)
	} else {
		fmt.Fprintf(w, "kills\t%d under load, %d while starting; seed %d\n", r.Kills, r.EarlyKills, r.Seed)
	}
	fmt.Fprintf(w, "records\t%d attempted, %d acknowledged, %d read back (%d without acknowledgement), %d given up\n",
		r.Attempted, i.Acked, i.Records, i.Unacked, r.Failed)
	if r.Nodes > 1 {
		fmt.Fprintf(w, "\tall read by a consumer group, %d of them again after a rebalance\n", r.ReadAgain)
	}
	fmt.Fprintf(w, "found\t%d lost, %d repeated, %d out of order, %d corrupt, %d offset gaps\n",
		i.Lost, i.Duplicate, i.Disorder, i.Corrupt, i.OffsetGaps)
	if t := r.Transactions; t != nil {
		fmt.Fprintf(w, "transactions\t%d committed, %d aborted, %d whose client was fenced or cut off\n", t.Committed, t.Aborted, t.Unknown)
		for text, n := range t.Refused {
			fmt.Fprintf(w, "\t%d x %s\n", n, text)
		}
	}
	if c := r.Churn; c != nil {
		fmt.Fprintf(w, "other topics\t%d created, verified and deleted (%d across a fault), with %d records and %d reassignments\n",
			c.Topics, c.AcrossFault, c.Records, c.Reassigned)
	}
	for text, n := range r.Errors {
		fmt.Fprintf(w, "\t%d x %s\n", n, text)
	}
	for _, x := range i.Examples {
		fmt.Fprintf(w, "\t%s\n", x)
	}
	if r.Nodes > 1 {
		r.writeFaults(w)
	} else {
		fmt.Fprintln(w, "restart, ms from exec\tmin\tmedian\tmax\truns")
		fmt.Fprintf(w, "  answers ApiVersions\t%s\n", r.Connect.Row())
		fmt.Fprintf(w, "  serves every partition\t%s\n", r.Serving.Row())
		fmt.Fprintf(w, "  first acknowledged record\t%s\n", r.FirstAck.Row())
	}
	if verdict == nil {
		fmt.Fprintln(w, "verdict\tOK")
	} else {
		fmt.Fprintln(w, "verdict\tFAILED")
	}
	return w.Flush()
}

func (r *result) writeJSON(name string) error {
	if name == "" {
		return nil
	}
	b, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(name, append(b, '\n'), 0o644)
}
