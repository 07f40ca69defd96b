package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kserver/cmd/kbench/internal/comparison"
	"kserver/cmd/kbench/internal/limits"
	"kserver/cmd/kbench/internal/report"
	"kserver/cmd/kbench/scenario"
)

// maxRounds bounds the rounds of a comparison.
const maxRounds = 1000

// compareOptions holds the options of kbench compare.
type compareOptions struct {
	systemOptions
	comparison.Options // without the scenario
	out                string
	limits             bool
	limitsTime         time.Duration
	targets            bool
}

func newCompareCommand() *cobra.Command {
	o := &compareOptions{Options: comparison.Options{
		Exec: comparison.Execute, Settle: comparison.Settle, AwaitRemoval: comparison.AwaitRemoval, Evict: comparison.Evict,
		DeleteTopics: deleteTopics, Now: time.Now,
	}}
	cmd := &cobra.Command{
		Use:   "compare [NAME=]HOST:PORT... [SCENARIO...]",
		Short: "Run the same workloads on two or more systems, and say which is better",
		Long: `Run the same workloads on two or more systems, and say which is better.

Without a SCENARIO, the command runs a built-in set, which takes eight minutes or more for two systems. Its topics begin with
kbench-, and are deleted afterwards, also after Ctrl-C. A SCENARIO is a name from "kbench scenarios", a .scenario file such as
kbench record writes, or a .yaml workload of the OpenMessaging benchmark.
The topics of a .scenario file are deleted only if the file says so.

Every round runs each system once, so a slow phase of the machine affects all systems. An unmeasured first round reads back and
verifies its records where the workload allows that. Each system is then warmed up until its figures stop improving; one that
does not settle gets no verdict. The first system is compared with each of the others.
A system counts as better only if the whole 95 % confidence interval of the ratio favours it.

--out names a directory for report.html (one page with plots), summary.md and summary.svg (the main results), table.md (all
results) and results.json (all runs). Results of other scenarios in that directory are kept.

For a broker on this machine, NAME=HOST:PORT,PID also measures its CPU and memory. NAME=HOST:PORT,PID,DIR allows scenarios
that evict its log from the page cache. For brokers on other hosts, NAME=HOST:PORT,PID@HOST,PID@HOST reads the sum
through ssh. --hosts runs the load on other hosts. --systems names a JSON file with more details of each system.`,
		Example: `  kbench compare kserver-1:9092 kafka-1:9092
  kbench compare new=kserver-1:9093 old=kafka-1:9093 --command-config new.properties --command-config old.properties --out results
  kbench compare new=kserver-1:9092 old=kafka-1:9092 --topic-config flush.messages=1 --rounds 10 latency mine.scenario`,
		RunE: o.run,
	}
	f := cmd.Flags()
	o.systemOptions.register(f)
	f.IntVar(&o.Rounds, "rounds", 3, "number of measured rounds; 5 for built-in scenarios")
	f.DurationVarP(&o.Duration, "duration", "d", 5*time.Second, "measured duration of each run")
	f.BoolVar(&o.Short, "short", false, "use --duration even if a scenario asks for longer runs")
	f.BoolVar(&o.targets, "targets", false, "report which of the scenarios' targets for kserver are met")
	f.DurationVar(&o.WarmUp, "warm-up", time.Second, "duration of unmeasured load at the start of each run")
	f.DurationVar(&o.Prime, "prime", 3*time.Second, "duration of each run in the unmeasured first round")
	f.DurationVar(&o.MaxWarmUp, "max-warm-up", 3*time.Minute,
		"how long each system may then take to settle in a scenario, but at least four passes; 0 measures it as it is")
	f.StringVar(&o.out, "out", "", "directory for the results")
	f.Float64Var(&o.MaxOthers, "max-others", 0.35,
		"repeat a run, at most twice, if other processes use more than this many cores; 0 is no limit")
	f.BoolVar(&o.limits, "limits", true, "measure this machine's limits first; off for built-in scenarios")
	f.DurationVar(&o.limitsTime, "limits-time", 300*time.Millisecond, "duration of each measurement of a machine limit")
	return cmd
}

func (o *compareOptions) run(cmd *cobra.Command, args []string) error {
	var c check
	c.rule(o.Rounds >= 1 && o.Rounds <= maxRounds, "--rounds must be 1 to %d", maxRounds)
	c.rule(o.Duration > 0 && o.Prime > 0 && o.limitsTime > 0, "--duration, --prime and --limits-time must be positive")
	c.rule(o.WarmUp >= 0 && o.MaxWarmUp >= 0 && o.MaxOthers >= 0, "--warm-up, --max-warm-up and --max-others must not be negative")
	if err := c.err(); err != nil {
		return err
	}
	o.Progress = cmd.ErrOrStderr()
	plans, err := o.plan(cmd, args)
	if err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	// Fail now, and not after minutes of measuring.
	for _, s := range o.Systems {
		if err := withCluster(cmd.Context(), &s, func(*connection) {}); err != nil {
			return fmt.Errorf("%s: %w", s.Name, err)
		}
	}
	if o.out != "" {
		if err := os.MkdirAll(o.out, 0o755); err != nil {
			return err
		}
	}
	var results comparison.Results
	var faulty []string
	for _, plan := range plans {
		outcome, err := o.compare(cmd, plan)
		if err != nil {
			return fmt.Errorf("scenario %s: %w", plan.Scenario.Name, err)
		}
		if err := errors.Join(outcome.WriteTable(cmd.OutOrStdout()), o.keep(outcome)); err != nil {
			return err
		}
		if results.Outcomes = append(results.Outcomes, outcome); outcome.Faulty() {
			faulty = append(faulty, outcome.Scenario)
		}
	}
	if len(o.Systems) > 1 {
		err = results.WriteVerdicts(cmd.OutOrStdout())
	}
	if len(faulty) > 0 {
		return fmt.Errorf("runs of %s have failed; see the lines with FAULT", strings.Join(faulty, ", "))
	}
	return err
}

// plan completes the options, and returns a checked copy for each scenario.
func (o *compareOptions) plan(cmd *cobra.Command, args []string) (plans []*comparison.Options, err error) {
	var addresses, names []string
	for _, arg := range args {
		if isAddress(arg) {
			addresses = append(addresses, arg)
		} else {
			names = append(names, arg)
		}
	}
	if len(names) == 0 {
		names = scenario.Usual
	}
	var scenarios []*scenario.Scenario
	for _, name := range names {
		s, err := readScenario(name)
		if errors.Is(err, scenario.ErrExtension) {
			return nil, fmt.Errorf("%w, and an address needs its port", err)
		} else if err != nil {
			return nil, err
		}
		if !o.targets {
			s = s.WithoutTargets()
		}
		scenarios = append(scenarios, s)
	}
	o.Systems, err = o.read(addresses)
	if err != nil {
		return nil, err
	}
	if cmd.Flags().Changed("scale") && slices.ContainsFunc(scenarios, func(s *scenario.Scenario) bool { return len(s.Traffic) == 0 }) {
		return nil, errors.New("--scale needs scenarios with recorded traffic")
	}
	if f := cmd.Flags(); !slices.ContainsFunc(args, isScenarioFile) {
		if o.limits = o.limits && f.Changed("limits"); !f.Changed("rounds") {
			o.Rounds = 5
		}
	}
	o.KBench, err = os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find the kbench executable: %w", err)
	}
	for _, s := range scenarios {
		plan := o.Options
		plan.Scenario = s
		if err := plan.Check(); err != nil {
			return nil, err
		}
		plans = append(plans, &plan)
	}
	return plans, nil
}

// withCluster connects to a system as its runs do, unless only other programs measure it.
func withCluster(ctx context.Context, s *comparison.System, use func(*connection)) error {
	if s.Address == "" {
		return nil
	}
	o, err := parseConnection(append([]string{"--bootstrap-server", s.Address}, s.Args...))
	if err != nil {
		return err
	}
	c, err := connect(ctx, o)
	if err == nil {
		defer c.close()
		use(c)
	}
	return err
}

func deleteTopics(s *comparison.System, topics []string) {
	if err := withCluster(context.Background(), s, func(c *connection) { c.deleteFamily(topics[0]) }); err != nil {
		fmt.Fprintf(os.Stderr, "%stopic %s: %v\n", report.LeftBehind, strings.Join(topics, ", "), err)
	}
}

func (o *compareOptions) compare(cmd *cobra.Command, plan *comparison.Options) (*comparison.Outcome, error) {
	started := time.Now().UTC().Truncate(time.Second)
	dir := plan.Systems[0].Dir
	var machine *limits.Limits
	if o.limits {
		var err error
		if machine, err = limits.Measure(cmd.Context(), cmp.Or(dir, "."), o.limitsTime); err != nil {
			return nil, err
		}
		machine.Dir = "" // the path is of no use to a reader of the report
	}
	outcome, err := comparison.Compare(cmd.Context(), plan)
	if err != nil {
		return nil, err
	}
	outcome.Started, outcome.Version, outcome.Machine = started, report.Version(), report.ThisMachine()
	outcome.Machine.Host = ""
	outcome.Disk, outcome.Limits = comparison.FileSystem(dir), machine
	return outcome, nil
}

// keep adds the outcome to the results in --out.
func (o *compareOptions) keep(outcome *comparison.Outcome) error {
	if o.out == "" {
		return nil
	}
	file := filepath.Join(o.out, comparison.ResultsFile)
	results, err := comparison.ReadResults(file)
	if err != nil {
		return err
	}
	results.Put(outcome)
	return errors.Join(results.Write(file), results.WriteReports(o.out))
}
