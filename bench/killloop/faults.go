package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"kserver/bench/internal/launch"
)

// fault is a failure that is injected into one node. Its name is that of an act, followed by
// @controller if the node is the active controller.
type fault struct {
	name, act    string
	atController bool
	script       string // implements the acts that are not built in
}

// The built-in acts. --fault-script implements all others.
const (
	actKill  = "kill"  // SIGKILL
	actStop  = "stop"  // SIGTERM, a controlled stop
	actPause = "pause" // SIGSTOP
	actRoll  = "roll"  // a controlled restart of each node in turn

	actPower    = "power"    // a power loss; needs --power-loss
	actBlackout = "blackout" // the same for all nodes at once
)

var ownActs = []string{actKill, actStop, actPause, actRoll, actPower, actBlackout}

func (f *fault) fromScript() bool { return !slices.Contains(ownActs, f.act) }

const atController = "@controller"

// parseFaults reads names of faults.
func parseFaults(names []string, script string) ([]fault, error) {
	var faults []fault
	for _, name := range names {
		f := fault{name: name, script: script}
		f.act, f.atController = strings.CutSuffix(name, atController)
		if f.fromScript() && script == "" {
			return nil, fmt.Errorf("--faults %s: without --fault-script only %s are possible, each optionally with %s",
				name, strings.Join(ownActs, ", "), atController)
		}
		faults = append(faults, f)
	}
	if len(faults) == 0 {
		return nil, errors.New("--faults is empty")
	}
	return faults, nil
}

// begin injects the fault.
func (f *fault) begin(ctx context.Context, c *cluster, n *node) error {
	switch f.act {
	case actKill:
		return n.process.Kill()
	case actStop:
		return n.process.Terminate(stopTimeout)
	case actPause:
		return n.process.Signal(syscall.SIGSTOP)
	case actPower:
		return losePower(c.rng, n)
	case actBlackout:
		err := losePower(c.rng, c.nodes...)
		for _, n := range c.nodes {
			if err == nil {
				err = n.restart()
			}
		}
		return err
	case actRoll:
		for i := range c.nodes {
			next := c.nodes[(n.Node+i)%len(c.nodes)] // n is the last
			if err := next.process.Terminate(stopTimeout); err != nil {
				return fmt.Errorf("node %d: %w", next.Node, err)
			}
			if err := next.restart(); err != nil {
				return err
			}
			if err := c.settle(ctx); err != nil {
				return fmt.Errorf("after the restart of node %d: %w", next.Node, err)
			}
		}
		return nil
	}
	_, err := f.run(ctx, "begin", n)
	return err
}

// end undoes the fault, and restarts the node if it has exited. It returns evidence that the fault
// had an effect.
func (f *fault) end(ctx context.Context, c *cluster, n *node) (e effect, err error) {
	switch f.act {
	case actKill, actStop, actPower:
		e = effect{1, processEnded}
	case actRoll, actBlackout:
		return effect{len(c.nodes), "restarts"}, nil
	case actPause:
		if n.process.Stopped() {
			e = effect{1, "process was paused"}
		}
		err = n.process.Signal(syscall.SIGCONT)
	default:
		var said string
		if said, err = f.run(ctx, "end", n); err == nil {
			e, err = parseEffect(said)
		}
	}
	switch {
	case err != nil:
		return e, err
	case e.Count == 0:
		return e, errors.New("the fault had no effect")
	case e.What != processEnded:
		return e, nil
	}
	select {
	case <-n.process.Exited():
		return e, n.restart()
	case <-ctx.Done():
		return e, ctx.Err()
	}
}

// effect is evidence that a fault had an effect, for example 153 packets dropped.
type effect struct {
	Count int    `json:"count"`
	What  string `json:"what"`
}

// processEnded is the effect after which a node is started again.
const processEnded = "process ended"

func (e effect) String() string { return fmt.Sprintf("%d %s", e.Count, e.What) }

// parseEffect parses a number followed by text.
func parseEffect(s string) (e effect, err error) {
	count, what, _ := strings.Cut(s, " ")
	if e.Count, err = strconv.Atoi(count); err != nil || what == "" {
		return e, fmt.Errorf("the effect of a fault must be a number followed by text, not %q", s)
	}
	e.What = what
	return e, nil
}

// run calls the script to begin or end an act. For the end, the script prints evidence that the act
// had an effect.
func (f *fault) run(ctx context.Context, step string, n *node) (string, error) {
	var complaints strings.Builder
	cmd := exec.CommandContext(ctx, f.script, step, f.act, strconv.Itoa(n.Node), strconv.Itoa(n.process.PID()))
	cmd.Stderr = &complaints
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", strings.Join(cmd.Args, " "), err, strings.TrimSpace(complaints.String()))
	}
	return strings.TrimSpace(string(out)), nil
}

func (n *node) restart() error {
	p, err := n.Start()
	if err == nil {
		n.process = p
	}
	return err
}

// faultRun holds the measurements of one injected fault.
type faultRun struct {
	Fault  string    `json:"fault"`
	Node   int       `json:"node"`
	At     time.Time `json:"at"`
	Effect effect    `json:"effect"`
	// NewLeaders is the time until another node reported new leaders for all partitions; 0 if the
	// leaders did not change.
	NewLeaders time.Duration `json:"new_leaders_ns"`
	// Gap is the longest time in which any partition accepted no writes. Partitions holds this time for
	// each partition.
	Gap        time.Duration   `json:"gap_ns"`
	Partitions []time.Duration `json:"partitions_ns"`
	// Wait is the longest time from sending a record to its acknowledgement.
	Wait time.Duration `json:"wait_ns"`
	// Healing is like Gap, for the period from the end of the fault until all replicas were in sync.
	Healing time.Duration `json:"healing_ns"`
}

func (r faultRun) String() string {
	return fmt.Sprintf("%s %s, node %d (%s): new leaders after %d ms, partitions took no writes for %d to %d ms, and up to %d ms while it came back; longest wait of a record %d ms",
		r.At.UTC().Format("15:04:05.000"), r.Fault, r.Node, r.Effect, r.NewLeaders.Milliseconds(),
		slices.Min(r.Partitions).Milliseconds(), r.Gap.Milliseconds(), r.Healing.Milliseconds(), r.Wait.Milliseconds())
}

// tooSlow returns the kinds of fault that paused writes for longer than the limits; 0 means no
// limit.
func (r *result) tooSlow(median, longest time.Duration) (errs []error) {
	for _, kind := range r.kinds() {
		s := kind.gap.Summary()
		if limit := float64(median.Milliseconds()); limit > 0 && s.MedianMs > limit {
			errs = append(errs, fmt.Errorf("%s: partitions accepted no writes for a median of %.0f ms (limit %.0f ms)",
				kind.name, s.MedianMs, limit))
		}
		if limit := float64(longest.Milliseconds()); limit > 0 && s.MaxMs > limit {
			errs = append(errs, fmt.Errorf("%s: a partition accepted no writes for %.0f ms (limit %.0f ms)", kind.name, s.MaxMs, limit))
		}
	}
	return errs
}

// faultKind is all runs of one fault.
type faultKind struct {
	name                           string
	effect                         effect // total of all runs
	newLeaders, gap, wait, healing launch.Durations
}

func (r *result) kinds() (kinds []*faultKind) {
	for _, run := range r.Faults {
		i := slices.IndexFunc(kinds, func(k *faultKind) bool { return k.name == run.Fault })
		if i < 0 {
			i, kinds = len(kinds), append(kinds, &faultKind{name: run.Fault})
		}
		k := kinds[i]
		k.effect = effect{k.effect.Count + run.Effect.Count, run.Effect.What}
		if run.NewLeaders > 0 {
			k.newLeaders = append(k.newLeaders, run.NewLeaders)
		}
		k.gap, k.wait, k.healing = append(k.gap, run.Gap), append(k.wait, run.Wait), append(k.healing, run.Healing)
	}
	return kinds
}

// writeFaults writes a table of how long writes paused.
func (r *result) writeFaults(w *tabwriter.Writer) {
	fmt.Fprintln(w, "a partition took no writes, ms\tmin\tmedian\tmax\truns")
	for _, k := range r.kinds() {
		fmt.Fprintf(w, "%s (%v)\t%s\n", k.name, k.effect, k.gap.Summary().Row())
		fmt.Fprintf(w, "  until others led\t%s\n", k.newLeaders.Summary().Row())
		fmt.Fprintf(w, "  longest wait of a record\t%s\n", k.wait.Summary().Row())
		fmt.Fprintf(w, "  while the node came back\t%s\n", k.healing.Summary().Row())
	}
}
