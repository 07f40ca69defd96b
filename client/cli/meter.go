package cli

import (
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"kserver/internal/timespan"
)

const (
	// progressInterval is the time between two lines of progress if standard error is not a terminal.
	// It grows to a tenth of the time spent, so that a long task does not fill a log.
	progressInterval    = 5 * time.Second
	maxProgressInterval = time.Minute
	// terminalDelay is how long a task runs before a terminal shows its progress.
	terminalDelay = time.Second
	// rateWindow is the time over which the rate is averaged.
	rateWindow = 30 * time.Second
	// maxReasons limits the reasons for waiting that are printed at once.
	maxReasons = 5
)

// meter displays the progress of a task. On a terminal it rewrites one line; elsewhere it prints a line
// at intervals. It prints a reason for waiting once, when the reason appears.
type meter struct {
	out      io.Writer
	terminal bool
	task     task

	began, next time.Time // next is the earliest time of the next output
	now         remaining
	total       int64    // the largest size seen: completed items are no longer part of now.size
	samples     []sample // those of the last rateWindow, oldest first
	told        []string // the reasons for waiting at the last output
	hinted      bool     // the hint about Ctrl-C has been printed
	drawn       bool     // the terminal's cursor is at the end of a progress line
}

// sample is the number of bytes that were done at some time.
type sample struct {
	at   time.Time
	done int64
}

func newMeter(out io.Writer, terminal bool, t task, now time.Time) *meter {
	m := &meter{out: out, terminal: terminal, task: t, began: now, next: now.Add(progressInterval)}
	if terminal {
		m.next = now.Add(terminalDelay)
	}
	return m
}

// onTerminal reports whether standard error is a terminal that can rewrite a line.
func (s *session) onTerminal() bool {
	return onTerminal(s.cmd.ErrOrStderr()) && !slices.Contains(s.conn.Environ, "TERM=dumb")
}

// update records what remains, and displays it if that is due.
func (m *meter) update(now time.Time, r remaining) {
	m.now, m.total = r, max(m.total, r.size)
	m.samples = append(m.samples, sample{now, m.total - r.left})
	for len(m.samples) > 2 && now.Sub(m.samples[1].at) >= rateWindow {
		m.samples = m.samples[1:]
	}
	if m.due(now) {
		m.tell(r.waiting)
		m.draw()
	}
}

// stall displays why the progress is unknown.
func (m *meter) stall(now time.Time, reason string) {
	if m.due(now) {
		m.tell([]string{reason})
	}
}

// due reports whether it is time for output, and if so schedules the next.
func (m *meter) due(now time.Time) bool {
	if now.Before(m.next) {
		return false
	}
	if !m.terminal {
		m.next = now.Add(min(max(now.Sub(m.began)/10, progressInterval), maxProgressInterval))
	}
	return true
}

// tell prints the reasons for waiting that are new.
func (m *meter) tell(reasons []string) {
	m.clear()
	if !m.hinted {
		fmt.Fprintf(m.out, "kserver: %s continues if you press Ctrl-C%s\n", m.task.name, m.task.cancelHint())
		m.hinted = true
	}
	if len(reasons) > maxReasons {
		reasons = append(reasons[:maxReasons:maxReasons], count(len(reasons)-maxReasons, "more reason"))
	}
	for _, reason := range reasons {
		if !slices.Contains(m.told, reason) {
			fmt.Fprintf(m.out, "kserver: waiting: %s\n", visible(reason))
		}
	}
	m.told = reasons
}

func (m *meter) draw() {
	if m.drawn = m.terminal; m.terminal {
		fmt.Fprint(m.out, m.line())
	} else {
		fmt.Fprintf(m.out, "kserver: %s\n", m.line())
	}
}

// clear erases the progress line from a terminal.
func (m *meter) clear() {
	if m.drawn {
		fmt.Fprint(m.out, "\r\x1b[K")
		m.drawn = false
	}
}

// line describes the progress in less than 80 columns, because a line that wraps cannot be rewritten.
func (m *meter) line() string {
	parts := []string{count(m.now.items, m.task.unit) + " left"}
	if m.total == 0 {
		return parts[0]
	}
	first, last := m.samples[0], m.samples[len(m.samples)-1]
	percent := min(99, 100*last.done/m.total) // the task is not complete yet
	parts = append(parts, fmt.Sprintf("%s of %s (%d%%)", byteSize(last.done), byteSize(m.total), percent))
	if last.done > first.done && last.at.After(first.at) {
		rate := float64(last.done-first.done) / last.at.Sub(first.at).Seconds()
		parts = append(parts, byteSize(int64(rate))+"/s")
		if m.now.left > 0 {
			seconds := int64(min(float64(m.now.left)/rate, math.MaxInt32)) + 1
			parts = append(parts, timespan.Format(seconds*1000)+" to go")
		}
	}
	return strings.Join(parts, ", ")
}
