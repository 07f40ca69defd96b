package manual

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// resultSet holds the tables of a table.md, by scenario.
type resultSet map[string]*resultTable

// resultTable is the result of one scenario.
type resultTable struct {
	columns []string            // the systems, and then the pairs that have verdicts
	lines   map[string][]string // the cells of those columns
	behind  []string            // the systems that have missed the scenario's rate
	disk    float64             // its own limit in MB/s; 0 if that was not measured
}

func readResults(t *testing.T) resultSet {
	t.Helper()
	return parseResults(string(readResultFile(t, "table.md")))
}

func parseResults(table string) resultSet {
	set := make(resultSet)
	t := new(resultTable)
	for row := range strings.Lines(table) {
		row = strings.TrimSpace(row)
		cells := strings.Split(strings.Trim(row, "| "), " | ")
		if name, ok := strings.CutPrefix(row, "## "); ok {
			t = &resultTable{lines: make(map[string][]string)}
			set[name] = t
		} else if m := diskLine.FindStringSubmatch(row); m != nil {
			t.disk = meanOf(m[1])
		} else if m := rateMissed.FindStringSubmatch(row); m != nil {
			t.behind = append(t.behind, m[1])
		} else if strings.HasPrefix(row, "| | ") {
			t.columns = cells
		} else if strings.HasPrefix(row, "| ") {
			t.lines[cells[0]] = cells[1:]
		}
	}
	return set
}

// systems returns the names of the systems, in the order of the manual's columns.
func (t *resultTable) systems() []string {
	return slices.DeleteFunc(slices.Clone(t.columns), func(column string) bool { return strings.Contains(column, " against ") })
}

// text returns a cell, or "".
func (t *resultTable) text(line, column string) string {
	if i := slices.Index(t.columns, column); i >= 0 && i < len(t.lines[line]) {
		return t.lines[line][i]
	}
	return ""
}

// verdict compares a kserver with a Kafka in a line.
func (t *resultTable) verdict(line, kafka, kserver string) string {
	overloaded := func(system string) bool {
		return meanOf(t.text("broker CPU, cores", system))+meanOf(t.text("client CPU, cores", system)) >= overloadedCores
	}
	if isLatency := strings.HasPrefix(line, "produce p"); isLatency && (overloaded(kafka) || overloaded(kserver)) {
		return "CPUs full"
	}
	return shortVerdict(t.text(line, kafka+" against "+kserver))
}

// cell is a figure of one system, or a ratio.
type cell struct {
	system  string  // empty for a ratio
	mean    float64 // 0 if it was not measured
	verdict string  // empty for a Kafka that has held the rate
	blank   bool    // the figure does not apply
}

func (c cell) figure() string {
	if c.mean == 0 {
		return "-"
	}
	return longNumber.ReplaceAllString(fmt.Sprint(c.mean), "$1,$2")
}

// String returns the cell as Markdown.
func (c cell) String() string {
	switch {
	case c.blank:
		return ""
	case c.verdict == "":
		return c.figure()
	case strings.Contains(c.verdict, "x "):
		return c.figure() + " (**" + c.verdict + "**)"
	}
	return c.figure() + " (" + c.verdict + ")"
}

// cells returns a row of the manual.
func (set resultSet) cells(scenario, figure string) (cells []cell, _ error) {
	t, line, hasRatio := set[scenario], figureLines[figure], strings.HasPrefix(scenario, "three-")
	if t != nil && figure == "disk" && t.disk > 0 { // it bounds only the systems that sync
		cells = []cell{{blank: true}, {blank: true}, {mean: t.disk}, {mean: t.disk}}
		if hasRatio {
			cells = append(cells, cell{blank: true})
		}
		return cells, nil
	}
	if t == nil || t.lines[line] == nil {
		return nil, fmt.Errorf("the results of %s have no figure %s", scenario, figure)
	}
	var kafka string
	for _, system := range t.systems() {
		c := cell{system: system, mean: meanOf(t.text(line, system))}
		if strings.HasPrefix(system, "kafka") {
			kafka = system
		} else {
			c.verdict = t.verdict(line, kafka, system)
		}
		if slices.Contains(t.behind, system) {
			c.verdict = "rate missed"
		}
		cells = append(cells, c)
	}
	if hasRatio {
		unsynced, synced := cells[0], cells[len(cells)-1]
		ratio := cell{verdict: t.verdict(line, unsynced.system, synced.system)}
		if unsynced.mean > 0 {
			ratio.mean = meanOf(fmt.Sprintf("%.2g", synced.mean/unsynced.mean))
		}
		cells = append(cells, ratio)
	}
	return cells, nil
}

// meanOf returns the number with which a cell of table.md begins, or 0.
func meanOf(text string) float64 {
	text, _, _ = strings.Cut(text, " ")
	mean, _ := strconv.ParseFloat(text, 64)
	return mean
}

// shortVerdict returns a verdict of kbench without its interval, from kserver's side.
func shortVerdict(verdict string) string {
	switch m := winner.FindStringSubmatch(verdict); {
	case m != nil && m[1] == "kserver":
		return m[2] + " better"
	case m != nil:
		return m[2] + " worse"
	case strings.HasPrefix(verdict, "equal"):
		return "equal"
	case strings.HasPrefix(verdict, "undecided"):
		return "undecided"
	case strings.Contains(verdict, "kbench was late"):
		return "client late"
	}
	return "no verdict"
}

func TestFigureCells(t *testing.T) {
	const table = `## three-s

| | kafka | kserver-cache | kafka-sync | kserver | kafka against kserver-cache | kafka against kserver | kafka-sync against kserver |
|---|---|---|---|---|---|---|---|
| produced, MB/s | 2000 (1-3) | 4000 | 250 | 1000 | kserver-cache 2x better (1-3) | kafka 2x better (1-3) | kserver 4x better (3-5) |
| sustained, MB/s | 3 | 3 | 1 | 2 | equal within 5 % | no verdict: not settled on kafka | undecided, the rounds vary too much |
| produce p50, ms | 4 | 2 | 8 | 1 | kserver-cache 2x better (2-2) | kserver 4x better (4-4) | kserver 8x better (8-8) |
| produce p99, ms | 4 | - | 8 | - | no verdict: faults on kserver-cache | - | - |
| broker CPU, cores | 1 | 1 | 1.2 (1-1.4) | 1 | - | - | - |
| client CPU, cores | 0.5 | 0.5 | 0.5 | 0.5 | - | - | - |

* the disk's own limit: 1234 MB/s in synced appends of 1 MiB

## rate

| | kafka | kserver | kafka against kserver |
|---|---|---|---|
| produce p50, ms | 900 | 2 | no verdict: rate missed on kafka |

* warning for load on kafka: rate missed: the cluster acknowledged 50 % of the records per second that were asked for

## start

| | kafka | kserver | kafka against kserver |
|---|---|---|---|
| idle RSS, MiB | 8 | 2 | kserver 4x better (3-5) |
`
	for row, want := range map[[2]string]string{
		{"three-s", "mb"}:        "[2,000 4,000 (**2x better**) 250 1,000 (**4x better**) 0.5 (**2x worse**)]",
		{"three-s", "sustained"}: "[3 3 (equal) 1 2 (undecided) 0.67 (no verdict)]",
		{"three-s", "p50"}:       "[4 2 (**2x better**) 8 1 (CPUs full) 0.25 (**4x better**)]",
		{"three-s", "p99"}:       "[4 - (no verdict) 8 - (CPUs full) - (no verdict)]",
		{"three-s", "disk"}:      "[  1,234 1,234 ]",
		{"rate", "p50"}:          "[900 (rate missed) 2 (no verdict)]",
		{"start", "rss"}:         "[8 2 (**4x better**)]",
	} {
		if cells, err := parseResults(table).cells(row[0], row[1]); err != nil || fmt.Sprint(cells) != want {
			t.Errorf("%s: %v, %v, want %s", row, cells, err, want)
		}
	}
}
