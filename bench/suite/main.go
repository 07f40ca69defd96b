// Suite measures the published benchmarks on this machine. It builds what is needed, starts the brokers that a scenario
// of bench/scenarios names, and runs kbench compare on them. The results of all scenarios gather in one directory:
// results.json, report.html, table.md, summary.md.
//
//	go run ./bench/suite                    everything, in about 35 minutes
//	go run ./bench/suite --quick            everything, one short round each
//	go run ./bench/suite commits start      these scenarios; results of others stay
//	go run ./bench/suite --old ./kserver    also another build of kserver, to find regressions
//
// A JVM takes long to warm up, so scenarios with the same Kafka share their brokers. main.go has the options and the
// main loop, systems.go the compared systems, and brokers.go their processes. memory.go prepares the machine's memory.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"kserver/bench/internal/program"
	"kserver/cmd/kbench/scenario"
)

type options struct {
	root     string // of the repository
	out      string
	work     string
	kserver  string
	old      string
	systems  []string
	quick    bool
	short    bool
	built    bool
	cold     bool
	rounds   int
	duration time.Duration
	warmUp   time.Duration
	prime    time.Duration
	touchGiB int64
	stderr   io.Writer
	stdout   io.Writer
}

// maxWarmUp bounds the passes in which Kafka repeats a scenario until it has settled.
const maxWarmUp = 25 * time.Second

// limitsTime is how long each limit of the machine is measured.
const limitsTime = 500 * time.Millisecond

func main() { program.Main(newCommand()) }

func newCommand() *cobra.Command {
	o := new(options)
	cmd := &cobra.Command{
		Use: "suite [SCENARIO...]", Short: "Compare kserver with Kafka on this machine",
		RunE: func(cmd *cobra.Command, names []string) error {
			o.stdout, o.stderr = cmd.OutOrStdout(), cmd.ErrOrStderr()
			if o.quick {
				o.rounds, o.duration, o.short, o.cold = 1, time.Second, true, true
			}
			return o.run(cmd.Context(), names)
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.root, "root", ".", "root directory of the repository")
	f.StringVar(&o.out, "out", "", "directory for the results (default: bench/results/ and today's date)")
	f.StringVar(&o.work, "work", "", "directory for programs and the brokers' data (default: bench/results/tmp)")
	f.StringVar(&o.kserver, "kserver", "", "executable to measure (default: built)")
	f.StringVar(&o.old, "old", "", "another kserver executable, measured as NAME-old beside the last system of each scenario")
	f.StringSliceVar(&o.systems, "systems", nil, "only these systems of each scenario")
	f.BoolVar(&o.quick, "quick", false, "run one short round, as a smoke test")
	f.BoolVar(&o.short, "short", false, "use --duration even if a scenario asks for longer runs")
	f.BoolVar(&o.built, "built", false, "build nothing, and use the programs that are already in --work")
	f.BoolVar(&o.cold, "cold", false, "do not warm up Kafka's JVM")
	f.IntVar(&o.rounds, "rounds", 3, "number of measured rounds")
	f.DurationVar(&o.duration, "duration", 2*time.Second, "measured duration of each run")
	f.DurationVar(&o.warmUp, "warm-up", 300*time.Millisecond, "duration of unmeasured load at the start of each run")
	f.DurationVar(&o.prime, "prime", time.Second, "duration of the unmeasured first round, and of each pass of Kafka's warm-up")
	f.Int64Var(&o.touchGiB, "touch", 4,
		"GiB of free memory to write to before brokers start, so that none pays for a virtual machine's first access to it; 0 for none")
	return cmd
}

func (o *options) run(ctx context.Context, names []string) error {
	if err := o.locate(); err != nil {
		return err
	}
	scenarios, err := readScenarios(filepath.Join(o.root, "bench", "scenarios"), names)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(o.work, 0o755); err != nil {
		return err
	}
	programs, err := o.build(ctx, scenarios)
	if err != nil {
		return err
	}
	var failed []error
	for _, group := range groupsOf(scenarios) {
		if ctx.Err() == nil {
			failed = append(failed, o.runGroup(ctx, group, programs))
		}
	}
	return errors.Join(append(failed, ctx.Err())...)
}

// groupsOf returns the scenarios in groups that can share their brokers: those with the same Kafka. A scenario that measures the start
// must have the machine to itself.
func groupsOf(scenarios []*scenario.Scenario) (groups [][]*scenario.Scenario) {
	for _, s := range scenarios {
		i := slices.IndexFunc(groups, func(g []*scenario.Scenario) bool {
			return g[0].Systems[0] == s.Systems[0] && measuresStart(g[0]) == measuresStart(s)
		})
		if i < 0 {
			i, groups = len(groups), append(groups, nil)
		}
		groups[i] = append(groups[i], s)
	}
	return groups
}

// runGroup runs scenarios on the same brokers, which begin with empty directories.
func (o *options) runGroup(ctx context.Context, group []*scenario.Scenario, p *programs) (err error) {
	if o.touchGiB > 0 && !measuresStart(group[0]) {
		if err := touchMemory(o.touchGiB << 30); err != nil {
			return fmt.Errorf("touch memory: %w", err)
		}
	}
	dir, err := os.MkdirTemp(o.work, "brokers-*")
	if err != nil {
		return err
	}
	running := &runningBrokers{dir: dir, programs: p, cold: o.cold, progress: o.stderr}
	defer func() { err = errors.Join(err, running.stop(), os.RemoveAll(dir)) }()
	for _, s := range group {
		if ctx.Err() != nil {
			break
		}
		began := time.Now()
		if failure := o.compare(ctx, s, running); failure != nil {
			// One failed scenario must not abort a long run.
			fmt.Fprintf(o.stderr, "suite: scenario %s: %v\n", s.Name, failure)
			err = errors.Join(err, fmt.Errorf("scenario %s failed", s.Name))
		}
		fmt.Fprintf(o.stderr, "suite: %s took %v\n", s.Name, time.Since(began).Round(time.Second))
	}
	return err
}

// locate makes the directories absolute and fills in the defaults.
func (o *options) locate() (err error) {
	if o.root, err = filepath.Abs(o.root); err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(o.root, "bench", "scenarios")); err != nil {
		return fmt.Errorf("--root: %w", err)
	}
	results := filepath.Join(o.root, "bench", "results")
	if o.out == "" {
		o.out = filepath.Join(results, time.Now().UTC().Format("2006-01-02"))
	}
	if o.work == "" {
		o.work = filepath.Join(results, "tmp")
	}
	if o.out, err = filepath.Abs(o.out); err != nil {
		return err
	}
	o.work, err = filepath.Abs(o.work)
	return err
}

// readScenarios reads the scenarios of those names, or all, by name.
func readScenarios(dir string, names []string) ([]*scenario.Scenario, error) {
	if len(names) == 0 {
		files, err := filepath.Glob(filepath.Join(dir, "*"+scenario.Extension))
		if err != nil {
			return nil, err
		}
		for _, f := range files { // Glob sorts
			names = append(names, strings.TrimSuffix(filepath.Base(f), scenario.Extension))
		}
	}
	var list []*scenario.Scenario
	for _, name := range names {
		s, err := scenario.Read(filepath.Join(dir, name+scenario.Extension))
		if err != nil {
			return nil, err
		}
		for _, system := range s.Systems {
			if _, err := systemOf(system); err != nil {
				return nil, fmt.Errorf("scenario %s: %w", s.Name, err)
			}
		}
		list = append(list, s)
	}
	return list, nil
}

// programs are the executables that take part.
type programs struct {
	kserver, kbench, start, volumes string
	old                             string // empty without --old
	kafka                           string // the script that runs it
}

// build builds what the scenarios need.
func (o *options) build(ctx context.Context, scenarios []*scenario.Scenario) (*programs, error) {
	p := &programs{
		kserver: o.kserver, kbench: filepath.Join(o.work, "kbench"), start: filepath.Join(o.work, "start"),
		volumes: filepath.Join(o.work, "volumes"), old: o.old, kafka: filepath.Join(o.root, "bench", "peers", "kafka.sh"),
	}
	builds := [][3]string{{p.kbench, ".", "./cmd/kbench"}, {p.start, ".", "./bench/start"}}
	if p.kserver == "" {
		p.kserver = filepath.Join(o.work, "kserver")
		builds = append(builds, [3]string{p.kserver, ".", "./cmd/kserver"})
	}
	var needsVolumes, needsKafka bool
	for _, s := range scenarios {
		for _, name := range o.systemsOf(s) {
			sys, err := systemOf(name)
			if err != nil {
				return nil, err
			}
			needsVolumes, needsKafka = needsVolumes || brokerOf(sys.broker).volume, needsKafka || brokerOf(sys.broker).kafka
		}
	}
	if needsVolumes {
		builds = append(builds, [3]string{p.volumes, "bench/volumes", "."})
	}
	if o.built {
		builds = nil
	}
	for _, b := range builds {
		cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-ldflags=-s -w", "-o", b[0], b[2])
		cmd.Dir = filepath.Join(o.root, b[1])
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
		if out, err := cmd.CombinedOutput(); err != nil {
			return nil, fmt.Errorf("build %s: %w\n%s", b[2], err, out)
		}
	}
	if needsKafka {
		return p, execute(ctx, []string{p.kafka, "setup"})
	}
	return p, nil
}

// takesPart reports whether --systems includes a system.
func (o *options) takesPart(name string) bool {
	return len(o.systems) == 0 || slices.Contains(o.systems, name)
}

// fillsDisk reports whether a scenario's main figure is a throughput that the disk bounds. The disk's own limit is then measured with it.
func fillsDisk(s *scenario.Scenario) bool { return s.Shows[0].Of.Figure == "produce.mb" }

// compare compares the systems of a scenario, and starts those of their brokers that do not run yet.
func (o *options) compare(ctx context.Context, s *scenario.Scenario, running *runningBrokers) error {
	file := filepath.Join(running.dir, "systems.json")
	if err := o.writeSystems(ctx, s, running, file); err != nil {
		return err
	}
	// No run is repeated for the CPU time of other processes: the kernel's writeback and the emulated volume count as such.
	cmd := exec.CommandContext(ctx, running.programs.kbench, "compare", "--systems", file, "--out", o.out, "--max-others=0",
		fmt.Sprintf("--limits=%t", fillsDisk(s)), "--limits-time", limitsTime.String(),
		"--rounds", fmt.Sprint(o.rounds), "--duration", o.duration.String(), "--warm-up", o.warmUp.String(), "--prime", o.prime.String(),
		"--max-warm-up", maxWarmUp.String(), fmt.Sprintf("--short=%t", o.short),
		filepath.Join(o.root, "bench", "scenarios", s.Name+scenario.Extension))
	cmd.Stdout, cmd.Stderr = o.stdout, o.stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Run(); err != nil {
		return errors.Join(fmt.Errorf("kbench compare: %w", err), running.logTails())
	}
	return nil
}
