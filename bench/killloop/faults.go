package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"kserver/bench/internal/launch"
	"kserver/bench/internal/network"
)

// fault is a failure that is injected into one node. Its name is that of an act, followed by
// @controller if the node is the active controller.
type fault struct {
	name, act    string
	atController bool
}

// The acts on processes and disks.
const (
	actKill  = "kill"  // SIGKILL
	actStop  = "stop"  // SIGTERM, a controlled stop
	actPause = "pause" // SIGSTOP
	actRoll  = "roll"  // a controlled restart of each node in turn

	actPower    = "power"    // a power loss; needs --power-loss
	actBlackout = "blackout" // the same for all nodes at once

	actFull = "full" // the disk is full
	actDead = "dead" // the disk rejects all writes, and the process must exit
)

var processActs = []string{actKill, actStop, actPause, actRoll, actPower, actBlackout}

// cuts are the acts on the network, with the packets that they drop.
var cuts = map[string]func(*node) network.Packets{
	"cut":          func(n *node) network.Packets { return append(network.From(n.Node), network.To(n.Node)...) },
	"deaf":         func(n *node) network.Packets { return network.To(n.Node) },
	"mute":         func(n *node) network.Packets { return network.From(n.Node) },
	"alone":        func(n *node) network.Packets { return network.WithNodes(n.Node) },
	"uncontrolled": func(n *node) network.Packets { return network.WithControllers(n.Host) },
}

// isolatedFaults is the default of --faults with --isolated.
var isolatedFaults = strings.Fields(`kill kill@controller pause pause@controller cut cut@controller deaf mute alone alone@controller
	uncontrolled uncontrolled@controller full dead roll`)

func (f *fault) needsIsolation() bool {
	return cuts[f.act] != nil || f.act == actFull || f.act == actDead
}

const atController = "@controller"

// parseFaults reads names of faults.
func parseFaults(names []string, isolated bool) ([]fault, error) {
	var faults []fault
	for _, name := range names {
		f := fault{name: name}
		f.act, f.atController = strings.CutSuffix(name, atController)
		switch {
		case f.needsIsolation() && !isolated:
			return nil, fmt.Errorf("--faults %s needs --isolated", name)
		case !f.needsIsolation() && !slices.Contains(processActs, f.act):
			return nil, fmt.Errorf("--faults %s: no such fault", name)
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
	case actFull:
		return n.disks[0].fill()
	case actDead:
		return n.disks[0].lose(modeNoLogFlush)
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
	return network.Cut(ctx, cuts[f.act](n))
}

// end undoes the fault, and restarts the node if it has exited. It returns evidence that the fault
// had an effect.
func (f *fault) end(ctx context.Context, c *cluster, n *node) (e effect, err error) {
	switch f.act {
	case actKill, actStop, actPower:
		return effect{1, "process ended"}, n.restart()
	case actDead:
		return effect{1, "process ended"}, n.recoverDisk()
	case actFull:
		e.What = "MiB taken"
		e.Count, err = n.disks[0].free()
	case actRoll, actBlackout:
		return effect{len(c.nodes), "restarts"}, nil
	case actPause:
		if n.process.Stopped() {
			e = effect{1, "process was paused"}
		}
		err = n.process.Signal(syscall.SIGCONT)
	default:
		e.What = "packets dropped"
		e.Count, err = network.Heal(ctx)
	}
	if err == nil && e.Count == 0 {
		err = errors.New("the fault had no effect")
	}
	return e, err
}

// effect is evidence that a fault had an effect, for example 153 packets dropped.
type effect struct {
	Count int    `json:"count"`
	What  string `json:"what"`
}

func (e effect) String() string { return fmt.Sprintf("%d %s", e.Count, e.What) }

// recoverDisk waits until a node with a dead disk exits, mounts the disk again, and restarts the node.
func (n *node) recoverDisk() error {
	select {
	case <-n.process.Exited():
	case <-time.After(exitTimeout):
		return fmt.Errorf("node %d still runs on a dead disk", n.Node)
	}
	if err := n.disks[0].detach(); err != nil {
		return err
	}
	if err := n.disks[0].attach(); err != nil {
		return err
	}
	return n.restart()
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
