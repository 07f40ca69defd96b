package comparison

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"kserver/cmd/kbench/scenario"
)

// A JVM gets faster for minutes, while it compiles its code. So after the first round, each system repeats the scenario's runs in
// short passes until its figures have settled. The later half of the passes is compared with the earlier half: the longer a system has
// been improving, the longer it must then stay the same. Noise only makes a pass worse, so the best pass stands for each half.

const (
	// minPasses is the number of passes from which a system can count as settled.
	minPasses = 4
	// settledWithin is the factor by which the later passes of a settled system may be better.
	settledWithin = 1.1
	// shiftedBy is the factor by which all later measured rounds must beat all earlier ones to show that the warm-up ended too soon.
	shiftedBy = 1.25
	// compilingShare is the share of a JVM's CPU time from which its compiler shows that it is not warm.
	compilingShare = 0.1

	notSettled = "not settled"
)

// steadyFigures are those that vary little from one run of a warm system to the next. A p99 does not.
var steadyFigures = []string{
	"produce.mb", "produce.p50", "transactions.p50", "offsets", "rebalance", "consume.mb", "e2e.p50", "broker.cpu_gb",
}

// repeatable reports whether a pass can run r: its command takes only the given time, and can use a topic twice.
func repeatable(r *scenario.Run) bool {
	return slices.Contains([]string{"produce", "consume", "e2e", "commit", "rebalance"}, r.Command.Name())
}

var timeFlag = regexp.MustCompile(` (-d|--duration|--warm-up)[ =](\S+)`)

// shortened returns a command whose own --duration and --warm-up are at most d.
func shortened(command scenario.Command, d time.Duration) scenario.Command {
	return strings.Fields(timeFlag.ReplaceAllStringFunc(command.String(), func(flag string) string {
		parts := timeFlag.FindStringSubmatch(flag)
		if own, err := time.ParseDuration(parts[2]); err != nil || own <= d {
			return flag
		}
		return fmt.Sprintf(" %s %v", parts[1], d)
	}))
}

// warmUp repeats the runs on a system until they have settled, or MaxWarmUp has passed. It stores a warning for those that have not.
func (c *comparison) warmUp(ctx context.Context, s *System) error {
	passes, unsettled := map[string][]finished{}, map[string]string{}
	for pass, began := 1, c.Now(); ; pass++ {
		for i := range c.Scenario.Runs {
			r := &c.Scenario.Runs[i]
			if !repeatable(r) {
				continue
			}
			c.say("%s: warm-up  %-12s %s, pass %d", c.Scenario.Name, s.Name, r.Name, pass)
			ended, err := c.measure(ctx, s, r, turn{duration: min(c.Prime, c.Duration), pass: true})
			if err == nil {
				err = c.keepAll(0, s, ended)
			}
			if err != nil {
				return err
			}
			for _, f := range ended {
				passes[f.run] = append(passes[f.run], f)
				delete(unsettled, f.run)
				if why := stillWarming(passes[f.run]); why != "" {
					unsettled[f.run] = why
				}
			}
		}
		took := c.Now().Sub(began)
		switch {
		case len(passes) == 0 || c.hasFault(s): // a fault allows no verdict anyway
			return nil
		case pass < minPasses:
		case len(unsettled) == 0:
			c.say("         %s has settled after %v", s.Name, took.Round(time.Second))
			return nil
		case took >= c.MaxWarmUp:
			for _, run := range c.Scenario.RunNames() {
				if why := unsettled[run]; why != "" {
					c.warnProcess(s, run, fmt.Sprintf("%s: after a warm-up of %v (--max-warm-up), %s", notSettled, took.Round(time.Second), why))
				}
			}
			return nil
		}
	}
}

// warnProcess stores a warning for a system, and for those that rely on its warm-up because they share its process.
func (c *comparison) warnProcess(s *System, run, text string) {
	for _, other := range c.Systems {
		sharesProcess := s.PID > 0 && other.PID == s.PID
		if other.Name == s.Name || (sharesProcess && other.NoPasses) {
			c.warn(&other, run, text)
		}
	}
}

func (c *comparison) hasFault(s *System) bool {
	return slices.ContainsFunc(c.checks, func(x Check) bool { return x.System == s.Name && x.faulty() })
}

// stillWarming returns what shows that the passes of a run have not settled, or "".
func stillWarming(passes []finished) string {
	last := decoded(passes[len(passes)-1].result)
	if last.Overloaded {
		return "it did not keep up with the load"
	}
	if share := last.Broker.CompilerShare(); share >= compilingShare {
		return fmt.Sprintf("its compiler still used %.0f %% of its CPU time", 100*share)
	}
	for _, name := range steadyFigures {
		f := figureOf(name)
		earlier, later := halves(f, passes)
		switch {
		case len(later) == 0:
		case len(earlier) == 0:
			return "it had only begun to keep up with the load"
		case f.gain(f.best(earlier), f.best(later)) > settledWithin:
			return f.change(f.best(earlier), f.best(later))
		}
	}
	return ""
}

// checkRounds stores a warning if a system got faster during the measured rounds, although it had seemed settled.
func (c *comparison) checkRounds(s *System) {
	for _, run := range c.Scenario.RunNames() {
		var rounds []finished
		for _, m := range c.runs {
			if m.System == s.Name && m.Run == run {
				rounds = append(rounds, finished{result: m.Result})
			}
		}
		for _, name := range steadyFigures {
			f := figureOf(name)
			earlier, later := halves(f, rounds)
			if min(len(earlier), len(later)) >= minPasses/2 && f.gain(f.best(earlier), f.worst(later)) > shiftedBy {
				c.warn(s, run, fmt.Sprintf("%s: in the measured rounds, %s", notSettled, f.change(f.best(earlier), f.worst(later))))
			}
		}
	}
}

// halves returns a figure of the earlier and of the later half of some results, where they have it.
func halves(f Figure, results []finished) (earlier, later []float64) {
	for i, r := range results {
		switch v, ok := f.in(r.result); {
		case !ok || v <= 0:
		case i < len(results)/2:
			earlier = append(earlier, v)
		default:
			later = append(later, v)
		}
	}
	return earlier, later
}

// gain returns how many times better the value to is than the value from.
func (f Figure) gain(from, to float64) float64 {
	if f.better == lower {
		return from / to
	}
	return to / from
}

func (f Figure) best(values []float64) float64 {
	if f.better == lower {
		return slices.Min(values)
	}
	return slices.Max(values)
}

func (f Figure) worst(values []float64) float64 {
	if f.better == lower {
		return slices.Max(values)
	}
	return slices.Min(values)
}

func (f Figure) change(from, to float64) string {
	return fmt.Sprintf("%q still went from %s to %s %s", f.Label, number(from), number(to), f.Unit)
}
