package manual

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// overviewRows are the rows of the chart in README.md. The last three fields name a figure of Kafka in the result set.
var overviewRows = []struct{ title, detail, unit, scenario, line, kafka string }{
	{"CPU time for a record", "10,000 keyed records a second", "µs", "keyed-0012p", "broker CPU, us/record produced", "kafka"},
	{"Latency, end to end", "p99, under the same load", "ms", "keyed-0012p", "end to end p99, ms", "kafka"},
	{"Throughput, if Kafka syncs too", "here, longer is better", "MB/s", "fsync-016p", "produced, MB/s", "kafka-sync"},
	{"Memory of an idle broker", "resident", "MiB", "start", "idle RSS, MiB", "kafka"},
	{"Time to start", "until the first acknowledgement", "ms", "start", "exec to first acknowledgement, ms", "kafka"},
	{"Wait for an acknowledgement", "p50 at a light load; only kserver syncs", "ms", "light", "produce p50, ms", "kafka"},
}

// The chart in README.md shows what the result set holds. Each row has two bars, and its own scale.
func TestOverviewChart(t *testing.T) {
	const rowHeight, barHeight, barsAt, longestBar = 56, 18, 290, 300
	dir, err := filepath.Rel(root, filepath.Dir(onlyPlot(t)))
	if err != nil {
		t.Fatal(err)
	}
	results := readResults(t, dir)
	var svg strings.Builder
	element := func(format string, args ...any) { fmt.Fprintf(&svg, format+"\n", args...) }
	element(`<svg xmlns="http://www.w3.org/2000/svg" width="740" height="%[1]d" viewBox="0 0 740 %[1]d"`, len(overviewRows)*rowHeight+16)
	element(`  font-family="Helvetica,Arial,sans-serif" font-size="13" fill="#1f2328">`)
	element(`<rect width="100%%" height="100%%" fill="#fff"/>`)
	for i, row := range overviewRows {
		top := 16 + i*rowHeight
		element(`<text x="16" y="%d" font-size="14" font-weight="bold">%s</text>`, top+14, row.title)
		element(`<text x="16" y="%d" fill="#59636e">%s</text>`, top+33, row.detail)
		var means [2]float64
		for j, system := range []string{"kserver", row.kafka} {
			mean, _, _ := strings.Cut(results[row.scenario][row.line][system], " ")
			if means[j], err = strconv.ParseFloat(mean, 64); err != nil {
				t.Fatalf("%s of %s: %v", row.title, system, err)
			}
		}
		for j, bar := range []struct{ name, colour string }{{"kserver", "#0969da"}, {"Kafka", "#afb8c1"}} {
			y, width := top+j*(barHeight+2), longestBar*means[j]/max(means[0], means[1])
			element(`<rect x="%d" y="%d" width="%.0f" height="%d" fill="%s"/>`, barsAt, y, width, barHeight, bar.colour)
			figure := longNumber.ReplaceAllString(fmt.Sprint(means[j]), "$1,$2")
			element(`<text x="%.0f" y="%d">%s: %s %s</text>`, barsAt+width+6, y+14, bar.name, figure, row.unit)
		}
	}
	element(`</svg>`)
	checkGenerated(t, "docs/overview.svg", svg.String())
}
