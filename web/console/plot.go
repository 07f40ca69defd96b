package console

import (
	"fmt"
	"math"
	"strings"
	"time"

	"kserver/internal/timespan"
	"kserver/protocol/operations"
)

// plot is a line chart of up to one hour, rendered as SVG. For screen readers, the latest and highest
// values are also shown as text, and the data as a table.
type plot struct {
	ID, Title string
	Span      string // length of the time axis
	// Times are the labels of the time axis: left, middle and right.
	Times [3]time.Time
	Lines []plotLine
	// Ticks are the labels of the vertical axis: top, middle and bottom.
	Ticks [3]string
	// Table holds the values at selected times, newest first.
	Table []plotRow
}

// plotLine is a line with its name.
type plotLine struct {
	Name         string
	Path         string // the d attribute of an SVG path, in a box of plotWidth by plotHeight
	Now, Highest string

	values []float64
}

// plotRow has the values of all lines at a time.
type plotRow struct {
	At     time.Time
	Values []string
}

const (
	plotWidth, plotHeight = 720, 100
	// plotRows is how many rows the table of values has.
	plotRows = 12
)

// windows are the time ranges of a plot. It uses the shortest range that holds all values.
var windows = []time.Duration{5 * time.Minute, 15 * time.Minute, operations.HistoryLength}

// line returns a named series, with the newest value last. NaN means unknown.
func line(name string, values []float64) plotLine { return plotLine{Name: name, values: values} }

// newPlot draws lines of sampled values. The parameter every is the sampling interval, and end is the
// time of the last sample.
func newPlot(id, title string, unit unit, end time.Time, every time.Duration, lines ...plotLine) *plot {
	top, count := 0.0, 0
	for _, l := range lines {
		count = max(count, len(l.values))
		for _, v := range l.values {
			if !math.IsNaN(v) {
				top = max(top, v)
			}
		}
	}
	shown := windows[len(windows)-1]
	for _, w := range windows {
		if time.Duration(count)*every <= w {
			shown = w
			break
		}
	}
	top = unit.ceiling(top)
	p := &plot{
		ID: id, Title: title, Lines: lines, Ticks: [3]string{unit.text(top), unit.text(top / 2), unit.text(0)},
		Span: timespan.Format(shown.Milliseconds()), Times: [3]time.Time{end.Add(-shown), end.Add(-shown / 2), end},
	}
	for i := range p.Lines {
		l := &p.Lines[i]
		l.Path = l.path(top, plotWidth*float64(every)/float64(shown))
		highest := math.NaN()
		for _, v := range l.values {
			if math.IsNaN(highest) || v > highest {
				highest = v
			}
		}
		l.Now, l.Highest = unit.text(math.NaN()), unit.text(highest)
		if len(l.values) > 0 {
			l.Now = unit.text(l.values[len(l.values)-1])
		}
	}
	step := max(1, int(shown/every)/plotRows)
	for i := count - 1; i >= 0; i -= step {
		row := plotRow{At: end.Add(-time.Duration(count-1-i) * every)}
		for _, l := range lines {
			value := math.NaN()
			if at := i - (count - len(l.values)); at >= 0 { // a shorter line lacks the oldest values
				value = l.values[at]
			}
			row.Values = append(row.Values, unit.text(value))
		}
		p.Table = append(p.Table, row)
	}
	return p
}

// path draws the values at a horizontal distance of step, with the newest at the right end. A value
// between two unknown values is drawn as a dot.
func (l *plotLine) path(top, step float64) string {
	var d strings.Builder
	command := 'M'
	for i, v := range l.values {
		if math.IsNaN(v) {
			command = 'M'
			continue
		}
		fmt.Fprintf(&d, "%c%.1f %.1fh0", command, plotWidth-float64(len(l.values)-1-i)*step, plotHeight*(1-v/top))
		command = 'L'
	}
	return d.String()
}

// unit defines how values are formatted and how the axis is scaled.
type unit struct {
	base float64 // ratio between successive units
	text func(v float64) string
}

// ceiling rounds v up to a round number.
func (u unit) ceiling(v float64) float64 {
	if v <= 0 {
		return 2 // so that the middle is a whole number
	}
	scale := math.Pow(u.base, math.Floor(math.Log(v)/math.Log(u.base)))
	for _, step := range []float64{1, 2, 4, 5, 8, 10, 20, 40, 50, 80, 100, 200, 400, 500, 800, 1000} {
		if step < u.base && v <= step*scale {
			return step * scale
		}
	}
	return u.base * scale
}

func orUnknown(text func(v float64) string) func(v float64) string {
	return func(v float64) string {
		if math.IsNaN(v) || v < 0 {
			return unknown
		}
		return text(v)
	}
}

// The units of plots.
var (
	bytesPerSecond = unit{1024, orUnknown(func(v float64) string { return byteSize(int64(v)) + "/s" })}
	totalBytes     = unit{1024, orUnknown(func(v float64) string { return byteSize(int64(v)) })}
	perSecond      = unit{10, orUnknown(func(v float64) string { return decimal(v) + "/s" })}
	amount         = unit{10, orUnknown(decimal)}
	seconds        = unit{10, orUnknown(duration)}
)

// decimal formats a number, with decimal places if it is small.
func decimal(v float64) string {
	switch {
	case v >= 10 || v == math.Trunc(v):
		return count(int64(math.Round(v)))
	case v >= 1:
		return fmt.Sprintf("%.1f", v)
	}
	return fmt.Sprintf("%.2f", v)
}

// duration formats seconds with a suitable unit.
func duration(v float64) string {
	switch {
	case v == 0:
		return "0 s"
	case v < 0.001:
		return fmt.Sprintf("%.0f µs", v*1e6)
	case v < 0.010:
		return fmt.Sprintf("%.1f ms", v*1e3)
	case v < 1:
		return fmt.Sprintf("%.0f ms", v*1e3)
	case v < 10 && v != math.Trunc(v):
		return fmt.Sprintf("%.1f s", v)
	}
	return timespan.Format(int64(v) * 1000)
}
