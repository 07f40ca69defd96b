package comparison

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"kserver/cmd/kbench/integrity"
	"kserver/cmd/kbench/internal/report"
	"kserver/cmd/kbench/scenario"
)

// maxAgain is the maximum number of times that a disturbed run is repeated.
const maxAgain = 2

// Setup is the run name of the integrity check of the setup commands.
const Setup = "setup"

// Exec runs a program and returns the JSON that it wrote. fault is set if the program reports a bad result, such as failed records or a
// failed integrity check. err means that there is no result. When ctx ends, the program is interrupted and its partial result is used.
type Exec func(ctx context.Context, program []string) (result json.RawMessage, fault string, err error)

// Options configure Compare.
type Options struct {
	Scenario *scenario.Scenario
	Systems  []System // in the order of each round
	Rounds   int      // number of measured rounds
	Duration time.Duration
	Short    bool          // ignore the scenario's minimum run duration
	WarmUp   time.Duration // duration of unmeasured load at the start of each run
	Prime    time.Duration // duration of each run in the unmeasured first round
	// MaxWarmUp bounds the passes that follow the first round until a system has settled (warm_up.go). With 0 there are none.
	MaxWarmUp time.Duration
	Now       func() time.Time // the clock of that bound
	KBench    string           // the program to run commands with
	Exec      Exec
	// Settle is called before every run. It waits until the writes of earlier runs are on disk, so
	// that they do not slow down the next system.
	Settle func(s *System) error
	// AwaitRemoval, if set, is called after a run on a temporary topic. It waits until the topic's
	// files are gone, so that no run pays for removing or syncing them.
	AwaitRemoval func(dir, topic string)
	// DeleteTopics deletes the default topics of a temporary scenario, also after a failure or an interruption. Recorded traffic
	// and other hosts add topics whose names begin with the first of those, and a hyphen.
	DeleteTopics func(s *System, topics []string)
	// Evict drops the files of a directory from the page cache.
	Evict func(dir string) error
	// MaxOthers is the number of cores that other processes may use during a run; 0 is no limit. A disturbed run is repeated at most
	// maxAgain times. The last attempt always counts, and its disturbance is reported. The limit does not apply to concurrent runs, which
	// disturb each other on purpose.
	MaxOthers float64
	Progress  io.Writer // a line per run
}

// comparison holds the state of one Compare call.
type comparison struct {
	*Options
	id     uint32 // in the names of temporary topics
	runs   []Measured
	checks []Check
}

// Compare runs the scenario. Every record that kbench produces in an unmeasured first round is read back
// and verified, and the systems then warm up until they have settled. Compare fills in the outcome's Runs and Checks,
// and the fields that come from the scenario and the options; the caller sets the others.
func Compare(ctx context.Context, o *Options) (*Outcome, error) {
	if err := o.Check(); err != nil {
		return nil, err
	}
	c := &comparison{Options: o, id: rand.Uint32()}
	for i := range o.Systems {
		if topics := c.leftTopics(&o.Systems[i]); o.Scenario.Temporary && len(topics) > 0 {
			defer o.DeleteTopics(&o.Systems[i], topics)
		}
		if err := c.setUp(ctx, &o.Systems[i]); err != nil {
			return nil, fmt.Errorf("set up %s: %w", o.Systems[i].Name, err)
		}
	}
	for round := range o.Rounds + 1 {
		for i := range turns(o.Systems, round) {
			if err := c.round(ctx, round, &o.Systems[i]); err != nil {
				return nil, fmt.Errorf("round %d of %s: %w", round, o.Systems[i].Name, err)
			}
		}
	}
	var sides []Side
	for _, s := range o.Systems {
		sides = append(sides, s.Side)
		if o.MaxWarmUp > 0 {
			c.checkRounds(&s)
		}
	}
	return &Outcome{
		Scenario: o.Scenario.Name, Text: o.Scenario.Text, Rounds: o.Rounds, Duration: o.counted(), WarmUp: o.WarmUp,
		Systems: sides, Runs: c.runs, Checks: c.checks,
	}, nil
}

// turns returns the order of the systems in a round. Every second measured round is reversed,
// because a system inherits the memory and disk state of its predecessor.
func turns(systems []System, round int) iter.Seq2[int, System] {
	if round > 0 && round%2 == 0 {
		return slices.Backward(systems)
	}
	return slices.All(systems)
}

// counted returns the duration of a measured run.
func (o *Options) counted() time.Duration {
	if o.Short {
		return o.Duration
	}
	return max(o.Duration, o.Scenario.Least)
}

// Check returns an error if a system lacks something that the scenario needs, or if a figure is unknown.
func (o *Options) Check() error {
	if len(o.Systems) == 0 {
		return fmt.Errorf("%w: no system was given", ErrSystem)
	}
	evicts := slices.ContainsFunc(o.Scenario.Runs, func(r scenario.Run) bool { return r.Evict })
	for i, s := range o.Systems {
		if slices.ContainsFunc(o.Systems[:i], func(other System) bool { return other.Name == s.Name }) {
			return fmt.Errorf("%w: duplicate name %s", ErrSystem, s.Name)
		}
		if evicts && s.Dir == "" {
			return fmt.Errorf("%w %s: scenario %s evicts files from the page cache, but the system's data directory is unknown",
				ErrSystem, s.Name, o.Scenario.Name)
		}
	}
	return checkFigures(o.Scenario)
}

func (c *comparison) setUp(ctx context.Context, s *System) error {
	for _, command := range c.Scenario.Setup {
		c.say("%s: setup    %-12s %s", c.Scenario.Name, s.Name, command)
		result, fault, err := c.Exec(ctx, c.program(s, command, turn{duration: c.Prime}))
		if err == nil && fault != "" {
			err = errors.New(fault)
		}
		if err = cmp.Or(ctx.Err(), err); err != nil {
			return err
		}
		if err := c.judge(s, Setup, result); err != nil {
			return err
		}
	}
	return nil
}

// turn says how a run is to be measured.
type turn struct {
	round    int // 0 is unmeasured
	duration time.Duration
	verify   bool
	pass     bool // of the warm-up: the command's own times must not exceed duration
}

// round runs the scenario once on a system.
func (c *comparison) round(ctx context.Context, round int, s *System) error {
	t, name := turn{round: round, duration: c.counted()}, fmt.Sprintf("round %d/%d", round, c.Rounds)
	if round == 0 {
		t, name = turn{duration: max(c.Prime, s.Prime), verify: !s.NoVerify}, "warm-up"
	}
	for i := range c.Scenario.Runs {
		r := &c.Scenario.Runs[i]
		c.say("%s: %s  %-12s %s", c.Scenario.Name, name, s.Name, r.Name)
		if err := c.undisturbed(ctx, s, r, t); err != nil {
			return err
		}
	}
	if round == 0 && c.MaxWarmUp > 0 && !s.NoPasses {
		return c.warmUp(ctx, s)
	}
	return nil
}

// undisturbed measures r, repeats it if it was disturbed, and stores the result.
func (c *comparison) undisturbed(ctx context.Context, s *System, r *scenario.Run, t turn) error {
	for again := 0; ; again++ {
		ended, err := c.measure(ctx, s, r, t)
		if err != nil {
			return err
		}
		if t.round == 0 || slices.ContainsFunc(ended, finished.failed) { // another attempt must not hide a failure
			return c.keepAll(t.round, s, ended)
		}
		others, known := figureOf("others.cores").in(ended[0].result)
		crowded := known && c.MaxOthers > 0 && others > c.MaxOthers && len(r.Beside) == 0
		switch {
		case crowded && again < maxAgain:
			c.say("         disturbed: other processes used %.2f cores; again", others)
			continue
		case slices.ContainsFunc(ended, finished.late) && again < maxAgain && !c.stayedLate(s, r.Name):
			c.say("         %s; again", report.KbenchLate)
			continue
		case crowded:
			c.warn(s, r.Name, fmt.Sprintf("disturbed: other processes used %.2f cores in round %d", others, t.round))
		}
		c.checkOverlap(s, ended)
		return c.keepAll(t.round, s, ended)
	}
}

// stayedLate reports whether kbench was late in all attempts of an earlier round. Further attempts cannot undo that warning.
func (c *comparison) stayedLate(s *System, run string) bool {
	return slices.ContainsFunc(c.checks, func(x Check) bool { return x.System == s.Name && x.Run == run && x.kind() == report.KbenchLate })
}

// measure runs r and its concurrent runs on a quiet system. The first result is that of r.
func (c *comparison) measure(ctx context.Context, s *System, r *scenario.Run, t turn) ([]finished, error) {
	if err := runBefore(ctx, s); err != nil {
		return nil, err
	}
	if err := c.Settle(s); err != nil {
		return nil, err
	}
	if r.Evict {
		if err := c.Evict(s.Dir); err != nil {
			return nil, fmt.Errorf("evict: %w", err)
		}
	}
	ended, err := c.runTogether(ctx, s, r, t)
	if err != nil {
		return nil, err
	}
	topic := decoded(ended[0].result).Endpoint.Topic
	if c.AwaitRemoval != nil && s.Dir != "" && topic != "" && slices.Contains(r.Command, "--temporary-topic") {
		c.AwaitRemoval(s.Dir, topic)
	}
	return ended, nil
}

// finished is a run that has ended.
type finished struct {
	run    string
	result json.RawMessage
	fault  string
	err    error
}

// failed reports whether a run has failed for another reason than an overload, which a disturbance can cause.
func (f finished) failed() bool {
	own := decoded(f.result)
	return f.err != nil || (f.fault != "" && !own.Overloaded)
}

func (f finished) late() bool {
	return slices.ContainsFunc(decoded(f.result).Warnings, func(w string) bool { return strings.HasPrefix(w, report.KbenchLate) })
}

func (c *comparison) keepAll(round int, s *System, ended []finished) error {
	for i := range ended {
		if err := c.keep(round, s, &ended[i]); err != nil {
			return fmt.Errorf("run %s: %w", ended[i].run, err)
		}
	}
	return nil
}

// keep stores the result of a measured round, and the faults that a run reports in any round.
func (c *comparison) keep(round int, s *System, f *finished) error {
	if f.err != nil {
		return f.err
	}
	own := decoded(f.result)
	if round == 0 && own.Overloaded { // a cold system may be too slow; records that it has not delivered yet are not lost
		if own.Integrity != nil {
			c.warn(s, f.run, "not verified: the load of the warm-up round was too high to read all records back")
		}
		return nil
	}
	if f.fault != "" {
		fault := cmp.Or(own.Error, f.fault)
		c.say("         %s", fault)
		c.checks = append(c.checks, Check{System: s.Name, Run: f.run, Fault: fmt.Sprintf("round %d: %s", round, fault)})
	}
	if round == 0 {
		return c.judge(s, f.run, f.result)
	}
	for _, warning := range own.Warnings {
		c.warn(s, f.run, warning)
	}
	if search := own.Capacity; search != nil && search.Limit != report.LimitCluster {
		c.warn(s, f.run, "limited by "+search.Reason)
	}
	result, err := slim(f.result)
	if err != nil {
		return err
	}
	c.runs = append(c.runs, Measured{System: s.Name, Round: round, Run: f.run, Result: result, Failed: f.fault != ""})
	return nil
}

// warn stores the first warning of each kind for a run of a system.
func (c *comparison) warn(s *System, run, text string) {
	w := Check{System: s.Name, Run: run, Fault: text, Warning: true}
	if !slices.ContainsFunc(c.checks, func(x Check) bool { return x.Warning && x.System == s.Name && x.Run == run && x.kind() == w.kind() }) {
		c.checks = append(c.checks, w)
	}
}

// judge stores the integrity report of a result, if it has one.
func (c *comparison) judge(s *System, run string, result json.RawMessage) error {
	raw, ok := lookUp(result, "integrity")
	if !ok {
		return nil
	}
	var r integrity.Report
	if err := json.Unmarshal(raw, &r); err != nil {
		return fmt.Errorf("integrity of run %s: %w", run, err)
	}
	check := Check{System: s.Name, Run: run, OK: r.OK(), Records: r.Acked}
	if !check.OK {
		check.Fault = fmt.Sprintf("%d lost, %d duplicate, %d out of order, %d corrupt", r.Lost, r.Duplicate, r.Disorder, r.Corrupt)
	}
	repeats := func(x Check) bool { return x.OK && x.System == s.Name && x.Run == run } // as in each pass of the warm-up
	if !check.OK || run == Setup || !slices.ContainsFunc(c.checks, repeats) {
		c.checks = append(c.checks, check)
	}
	return nil
}

// program returns the command line for a command. The scenario's flags override the options.
func (c *comparison) program(s *System, command scenario.Command, t turn) []string {
	command = command.ForRound(t.round)
	if p, ok := s.Programs[command.Name()]; ok {
		r := strings.NewReplacer("{warm-up}", c.WarmUp.String(), "{duration}", t.duration.String())
		var words []string
		for _, word := range p {
			words = append(words, r.Replace(word))
		}
		return append(words, command[1:]...)
	}
	words := []string{c.KBench, command.Name(), "--driver", "raw", "--bootstrap-server", s.Address, "--topic", c.topic(s),
		"--warm-up", c.WarmUp.String(), "--duration", t.duration.String()}
	if s.PID > 0 {
		words = append(words, "--broker-pid", strconv.Itoa(s.PID))
	}
	for _, broker := range s.RemoteBrokers {
		words = append(words, "--remote-broker", broker)
	}
	if c.Scenario.Replays(command) {
		words[slices.Index(words, "raw")] = "real"
		for _, line := range c.Scenario.Traffic.Args() {
			words = append(words, "--"+scenario.TrafficFlag, line)
		}
	} else if t.verify && verifiable(command) {
		words = append(words, "--verify")
	}
	if t.pass {
		command = shortened(command, t.duration)
	}
	return slices.Concat(words, command[1:], s.Args)
}

// verifiable reports whether a command can check the records that it produces. With several
// connections, batches may be reordered, which the check would report as a fault. The raw driver
// cannot stamp records after it has compressed them. Retention deletes records before produce reads them back.
func verifiable(command scenario.Command) bool {
	if command.Name() != "produce" && command.Name() != "e2e" || slices.Contains(command, "--connections") ||
		topicCount(command) > 0 || strings.Contains(command.String(), "--acks 0") || command.Name() == "produce" && command.HasRetention() {
		return false
	}
	return !slices.Contains(command, "--codec") || strings.Contains(command.String(), "--driver real")
}

// topic returns a system's default topic. Systems on the same broker differ in their topic configuration, so they must not share a topic.
func (c *comparison) topic(s *System) string {
	name := c.Scenario.Name + "-" + s.Name
	if c.Scenario.Temporary {
		name = fmt.Sprintf("kbench-%.60s-%.60s-%08x", c.Scenario.Name, s.Name, c.id)
	}
	return notInTopics.ReplaceAllString(name, "-")
}

var notInTopics = regexp.MustCompile(`[^a-zA-Z0-9._-]`)

// leftTopics returns the default topics that the commands of the scenario can create, and do not delete.
func (c *comparison) leftTopics(s *System) (topics []string) {
	for _, command := range c.Scenario.Commands() {
		if slices.Contains(command, "--temporary-topic") {
			continue
		}
		topics = append(topics, c.topic(s))
		topics = append(topics, scenario.TopicNames(c.topic(s), topicCount(command))...)
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

var topicsFlag = regexp.MustCompile(` --topics[ =](\d{1,4})\b`)

// topicCount returns the value of a command's --topics, or 0.
func topicCount(command scenario.Command) (n int) {
	if m := topicsFlag.FindStringSubmatch(command.String()); m != nil {
		n, _ = strconv.Atoi(m[1]) // it has only digits
	}
	return n
}

func (c *comparison) say(format string, args ...any) {
	fmt.Fprintf(c.Progress, format+"\n", args...)
}
