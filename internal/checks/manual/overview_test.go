package manual

import (
	"fmt"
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

var overviewBars = [systemCount]struct{ name, colour string }{
	{"Kafka, unsynced", "#afb8c1"}, {"kserver, write caching", "#80ccff"}, {"kserver, synced (default)", "#0969da"},
}

// The chart in README.md shows what the result set holds. Each row has three bars, and its own scale.
func TestOverviewChart(t *testing.T) {
	const legendHeight, rowHeight, barHeight, barsAt, longestBar, legendStep = 48, 62, 14, 260, 270, 190
	results := readResults(t)
	var svg strings.Builder
	element := func(format string, args ...any) { fmt.Fprintf(&svg, format+"\n", args...) }
	bar := func(x, y int, width float64, colour, label string) {
		element(`<rect x="%d" y="%d" width="%.0f" height="%d" fill="%s"/>`, x, y, width, barHeight, colour)
		element(`<text x="%.0f" y="%d">%s</text>`, float64(x)+width+6, y+12, label)
	}
	element(`<svg xmlns="http://www.w3.org/2000/svg" width="740" height="%[1]d" viewBox="0 0 740 %[1]d"`,
		legendHeight+len(overviewRows)*rowHeight)
	element(`  font-family="Helvetica,Arial,sans-serif" font-size="13" fill="#1f2328">`)
	element(`<rect width="100%%" height="100%%" fill="#fff"/>`)
	for i, b := range overviewBars {
		bar(16+i*legendStep, 14, barHeight, b.colour, b.name)
	}
	for i, row := range overviewRows {
		top := legendHeight + i*rowHeight
		element(`<text x="16" y="%d" font-size="14" font-weight="bold">%s</text>`, top+18, row.title)
		element(`<text x="16" y="%d" fill="#59636e">%s</text>`, top+37, row.detail)
		cells, err := results.cells(row.scenario, row.figure)
		if err != nil {
			t.Fatal(err)
		}
		for j, c := range cells {
			if c.mean == 0 {
				t.Fatalf("%s: %s was not measured", row.title, overviewBars[j].name)
			}
			label := c.figure() + " " + row.unit
			if c.verdict != "" {
				label += " (" + c.verdict + ")"
			}
			bar(barsAt, top+j*(barHeight+2), longestBar*c.mean/max(cells[0].mean, cells[1].mean, cells[2].mean), overviewBars[j].colour, label)
		}
	}
	element(`</svg>`)
	checkGenerated(t, "docs/overview.svg", svg.String())
}
