package manual

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// overviewRows are the rows of the chart in README.md. The last two fields name a figure, as in the manual's tables.
var overviewRows = []struct{ title, detail, unit, scenario, figure string }{
	{"CPU time, three replicas", "whole machine; shorter is better", "s/GB", "three-rate", "machine"},
	{"Throughput, three replicas", "on one disk; longer is better", "MB/s", "three-speed", "mb"},
	{"Latency, three replicas", "one producer, p50; shorter is better", "ms", "three-alone", "p50"},
	{"CPU time, one node", "16 KiB at 60 MB/s; shorter is better", "s/GB", "rate-16k", "cpu"},
	{"Throughput of a burst", "16 KiB batches; longer is better", "MB/s", "speed-16k", "mb"},
	{"Throughput, cloud volume", "16 KiB batches; longer is better", "MB/s", "full-volume", "mb"},
	{"Reading a backlog", "beside producers; longer is better", "MB/s", "backlog", "mb-reader"},
	{"Memory of an idle broker", "resident; shorter is better", "MiB", "start", "rss"},
	{"Time to start", "shorter is better", "ms", "start", "first-ack"},
}

// overviewBars are the systems, without the suffixes of their names.
var overviewBars = []struct{ system, name, colour string }{
	{"kafka", "Kafka (default)", "#c8d1da"}, {"kserver-cache", "kserver, write caching", "#80ccff"},
	{"kafka-sync", "Kafka, synced", "#6e7781"}, {"kserver", "kserver, synced (default)", "#0969da"},
}

var systemSuffix = regexp.MustCompile(`-(3|volume)$`)

// The chart in README.md shows what the result set holds. Each row has a bar for each of its systems, and its own scale.
func TestOverviewChart(t *testing.T) {
	const legendHeight, rowGap, barHeight, barStep, barsAt, longestBar, legendStep = 48, 16, 14, 16, 260, 270, 175
	results := readResults(t)
	var svg strings.Builder
	element := func(format string, args ...any) { fmt.Fprintf(&svg, format+"\n", args...) }
	bar := func(x, y int, width float64, colour, label string) {
		element(`<rect x="%d" y="%d" width="%.0f" height="%d" fill="%s"/>`, x, y, width, barHeight, colour)
		element(`<text x="%.0f" y="%d">%s</text>`, float64(x)+width+6, y+12, label)
	}
	for i, b := range overviewBars {
		bar(16+i*legendStep, 14, barHeight, b.colour, b.name)
	}
	top := legendHeight
	for _, row := range overviewRows {
		cells, err := results.cells(row.scenario, row.figure)
		if err != nil {
			t.Fatal(err)
		}
		cells = slices.DeleteFunc(cells, func(c cell) bool { return c.system == "" })
		middle := top + len(cells)*barStep/2
		element(`<text x="16" y="%d" font-size="14" font-weight="bold">%s</text>`, middle-5, row.title)
		element(`<text x="16" y="%d" fill="#59636e">%s</text>`, middle+13, row.detail)
		longest := slices.MaxFunc(cells, func(a, b cell) int { return cmp.Compare(a.mean, b.mean) }).mean
		for _, b := range overviewBars {
			i := slices.IndexFunc(cells, func(c cell) bool { return systemSuffix.ReplaceAllString(c.system, "") == b.system })
			if i < 0 {
				continue
			}
			c := cells[i]
			if c.mean == 0 {
				t.Fatalf("%s: %s was not measured", row.title, b.name)
			}
			label := c.figure() + " " + row.unit
			if c.verdict != "" {
				label += " (" + c.verdict + ")"
			}
			bar(barsAt, top, longestBar*c.mean/longest, b.colour, label)
			top += barStep
		}
		top += rowGap
	}
	checkGenerated(t, "docs/overview.svg", fmt.Sprintf(overviewFrame, top, svg.String()))
}

// overviewFrame takes the height and the elements.
const overviewFrame = `<svg xmlns="http://www.w3.org/2000/svg" width="740" height="%[1]d" viewBox="0 0 740 %[1]d"
  font-family="Helvetica,Arial,sans-serif" font-size="13" fill="#1f2328">
<rect width="100%%" height="100%%" fill="#fff"/>
%[2]s</svg>
`
