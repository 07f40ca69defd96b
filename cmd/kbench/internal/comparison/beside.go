package comparison

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"kserver/cmd/kbench/scenario"
)

const (
	// besideGrace is how long a concurrent run may continue after the main run has ended.
	besideGrace = time.Second
	// Two concurrent runs must have these shares of the shorter and of the main run's measured time in common. A run may end early
	// on purpose, such as one that reads a backlog; below wholeOverlap of the main run, a warning says so.
	overlapOfShorter, overlapOfMain, wholeOverlap = 0.5, 0.1, 0.9

	noOverlap      = "no overlap"
	partialOverlap = "partial overlap"
)

// runTogether runs r and its concurrent runs. The first result is that of r.
func (c *comparison) runTogether(ctx context.Context, s *System, r *scenario.Run, t turn) (_ []finished, err error) {
	ended, programs := []finished{{run: r.Name}}, [][]string{c.program(s, r.Command, t)}
	t.verify = false
	for _, b := range r.Beside {
		ended, programs = append(ended, finished{run: b.Name}), append(programs, c.program(s, b.Command, t))
	}
	dir, err := c.startTogether(programs)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	running, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	exec := func(i int) { ended[i].result, ended[i].fault, ended[i].err = c.Exec(running, programs[i]) }
	var wg sync.WaitGroup
	for i := 1; i < len(programs); i++ {
		wg.Go(func() {
			exec(i)
			if err := ended[i].err; err != nil {
				cancel(fmt.Errorf("run %s: %w", ended[i].run, err)) // the main run has lost its concurrent run
			}
		})
	}
	exec(0)
	cutShort := context.Cause(running) // by an interruption or a concurrent run; the main run's own error is then only a consequence
	grace := time.AfterFunc(besideGrace, func() { cancel(nil) })
	wg.Wait()
	grace.Stop()
	return ended, cmp.Or(ctx.Err(), cutShort)
}

// startTogether adds a flag to the programs that makes each wait until all are ready, since a consumer group takes seconds to form.
// It returns the directory in which they meet, or "" if fewer than two have that flag.
func (c *comparison) startTogether(programs [][]string) (dir string, _ error) {
	var able []int
	for i, p := range programs {
		ownStart := slices.Contains(p, "--start-at")
		if p[0] == c.KBench && slices.Contains([]string{"produce", "consume", "e2e"}, p[1]) && !ownStart {
			able = append(able, i)
		}
	}
	if len(able) < 2 {
		return "", nil
	}
	dir, err := os.MkdirTemp("", "kbench-start-*")
	for _, i := range able {
		programs[i] = append(programs[i], fmt.Sprintf("--start-together=%d:%s", len(able), dir))
	}
	return dir, err
}

// checkOverlap stores a warning if a run was not measured while the main run was. Other programs than kbench do not say when they
// have measured.
func (c *comparison) checkOverlap(s *System, ended []finished) {
	main := decoded(ended[0].result)
	for _, f := range ended[1:] {
		beside := decoded(f.result)
		if main.MeasuredFrom.IsZero() || beside.MeasuredFrom.IsZero() {
			continue
		}
		lead := beside.MeasuredFrom.Sub(main.MeasuredFrom).Seconds()
		common := max(0, min(main.MeasuredSeconds, lead+beside.MeasuredSeconds)-max(0, lead))
		needed := max(overlapOfShorter*min(main.MeasuredSeconds, beside.MeasuredSeconds), overlapOfMain*main.MeasuredSeconds)
		text := fmt.Sprintf(": %s was measured for %.1f s and %s for %.1f s, with %.1f s in common",
			ended[0].run, main.MeasuredSeconds, f.run, beside.MeasuredSeconds, common)
		switch {
		case common == 0 || common < needed:
			c.warn(s, ended[0].run, noOverlap+text)
			c.warn(s, f.run, noOverlap+text)
		case common < wholeOverlap*main.MeasuredSeconds:
			c.warn(s, ended[0].run, partialOverlap+text)
		}
	}
}
