package manual

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// A row of measured figures is generated from the table.md of the result set in bench/results:
//
//	| any label <!-- SCENARIO FIGURE --> | | | |
//
// FIGURE is a key of figureLines. The cells are Kafka, kserver with write caching, and kserver synced. Those of kserver have their
// verdicts against Kafka.
var (
	measuredRow = regexp.MustCompile(`(?m)^(\|[^|\n]*<!-- (\S+) (\S+) --> \|).*$`)
	winner      = regexp.MustCompile(`^(kserver|kafka)\S* (\S+x) better`)
	longNumber  = regexp.MustCompile(`((?:^|[^\d.])\d{1,3})(\d{3})\b`)
)

const benchmarksPage = "docs/benchmarks.md"

// figureLines are the names of the lines of table.md.
var figureLines = map[string]string{
	"cpu":        "broker CPU without compiler, s/GB produced",
	"cpu-record": "broker CPU without compiler, us/record produced",
	"cpu-read":   "broker CPU without compiler, s/GB consumed",
	"machine":    "whole machine's CPU without kbench and compiler, s/GB produced",
	"mb":         "produced, MB/s",
	"mb-read":    "consumed, MB/s",
	"mb-reader":  "consumed (reader), MB/s",
	"p50":        "produce p50, ms",
	"p99":        "produce p99, ms",
	"p99-load":   "produce p99 (load), ms",
	"e2e-p50":    "end to end p50, ms",
	"e2e-p99":    "end to end p99, ms",
	"first-ack":  "exec to first acknowledgement, ms",
	"rss":        "idle RSS, MiB",
}

// overloadedCores is the CPU usage of a broker and its clients from which a latency mostly measures the wait for one of the two CPUs.
const overloadedCores = 1.6

// Every row of figures shows what the result set holds. -write updates the pages.
func TestFigures(t *testing.T) {
	results := readResults(t)
	for _, p := range manual(t) {
		text := measuredRow.ReplaceAllStringFunc(p.text, func(row string) string {
			m := measuredRow.FindStringSubmatch(row)
			cells, err := results.cells(m[2], m[3])
			if err != nil {
				t.Fatalf("%s: %v in the row\n%s", p.path, err, row)
			}
			want := m[1]
			for _, c := range cells {
				want += " " + c.String() + " |"
			}
			if want != row && !*write {
				t.Errorf("%s differs from bench/results; -write updates it:\n%s\n%s", p.path, row, want)
			}
			return want
		})
		if *write && text != p.text {
			if err := os.WriteFile(filepath.Join(root, p.path), []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// The published figures are not a selection: the result set has every scenario, measured on one commit, and the manual shows them all.
func TestFiguresAreComplete(t *testing.T) {
	files, err := filepath.Glob(filepath.Join(root, "bench/scenarios/*.scenario"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no scenarios: %v", err)
	}
	scenarios, shown, measured, versions := map[string]bool{}, map[string]bool{}, map[string]bool{}, map[string]bool{}
	for _, file := range files {
		scenarios[strings.TrimSuffix(filepath.Base(file), ".scenario")] = true
	}
	for _, m := range measuredRow.FindAllStringSubmatch(pages(t, benchmarksPage)[0].text, -1) {
		shown[m[2]] = true
	}
	var results struct {
		Outcomes []struct {
			Scenario string
			Systems  []struct{ Name, Version string }
		}
	}
	if err := json.Unmarshal(readResultFile(t, "results.json"), &results); err != nil {
		t.Fatal(err)
	}
	for _, o := range results.Outcomes {
		measured[o.Scenario] = true
		for _, s := range o.Systems {
			if strings.HasPrefix(s.Name, "kserver") {
				versions[s.Version] = true
			}
		}
	}
	for where, got := range map[string]map[string]bool{benchmarksPage: shown, "the result set": measured} {
		if !maps.Equal(got, scenarios) {
			t.Errorf("%s has the scenarios %q, want %q", where, slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(scenarios)))
		}
	}
	if len(versions) != 1 {
		t.Errorf("the result set must measure one commit of kserver, but has %q", slices.Sorted(maps.Keys(versions)))
	}
}

func TestFigureCells(t *testing.T) {
	const table = `## s

| | kafka-3 | kserver-cache-3 | kserver-3 | kafka-3 against kserver-cache-3 | kafka-3 against kserver-3 |
|---|---|---|---|---|---|
| produced, MB/s | 2000 (1900-2100) | 4000 (3900-4100) | 1000 (1-2) | kserver-cache-3 2x better (1.9-2.1) | kafka-3 2x better (1.9-2.1) |
| consumed, MB/s | 1 (1-1) | 1 (1-1) | 1.5 (1-2) | equal within 5 % | undecided, from kafka-3 1.1x to kserver-3 3x better |
| produce p50, ms | 4 (4-4) | 2 (2-2) | 1 (1-1) | kserver-cache-3 2x better (2-2) | kserver-3 4x better (4-4) |
| produce p99, ms | 4 (4-4) | - | 1 (1-1) | no verdict: faults on kserver-cache-3 | no verdict: not settled on kafka-3 |
| broker CPU, cores | 1 (1-1) | 1 (1-1) | 1.2 (1-1.4) | - | - |
| client CPU, cores | 0.5 (0.5-0.5) | 0.5 (0.5-0.5) | 0.5 (0.5-0.5) | - | - |
`
	for figure, want := range map[string]string{
		"mb":      "[2,000 4,000 (**2x better**) 1,000 (**2x worse**)]",
		"mb-read": "[1 1 (equal) 1.5 (undecided)]",
		"p50":     "[4 2 (**2x better**) 1 (CPUs full)]",
		"p99":     "[4 - (no verdict) 1 (CPUs full)]",
	} {
		if cells, err := parseResults(table).cells("s", figure); err != nil || fmt.Sprint(cells) != want {
			t.Errorf("%s: %v, %v, want %s", figure, cells, err, want)
		}
	}
}

// readResultFile reads a file of the only result set.
func readResultFile(t *testing.T, name string) []byte {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(root, "bench/results/*", name))
	if err != nil || len(files) != 1 {
		t.Fatalf("bench/results must hold one result set, but has %q: %v", files, err)
	}
	text, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// checkGenerated compares a file of the manual with what it should hold, or writes it with -write.
func checkGenerated(t *testing.T, file, want string) {
	t.Helper()
	if *write {
		if err := os.WriteFile(filepath.Join(root, file), []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(filepath.Join(root, file)); string(got) != want {
		t.Errorf("%s differs from bench/results; -write updates it: %v", file, err)
	}
}

// resultSet holds the rows of a table.md, by scenario and line. A row has the three systems, and then the two verdicts.
type resultSet map[string]map[string][]string

// systemCount is the number of systems in every scenario. Kafka is the first.
const systemCount = 3

func readResults(t *testing.T) resultSet {
	t.Helper()
	return parseResults(string(readResultFile(t, "table.md")))
}

func parseResults(table string) resultSet {
	set := make(resultSet)
	var scenario string
	for row := range strings.Lines(table) {
		row = strings.TrimSpace(row)
		if name, ok := strings.CutPrefix(row, "## "); ok {
			scenario, set[name] = name, make(map[string][]string)
		} else if cells := strings.Split(strings.Trim(row, "| "), " | "); len(cells) == 2*systemCount {
			set[scenario][cells[0]] = cells[1:]
		}
	}
	return set
}

// cell is a figure of one system.
type cell struct {
	mean    float64 // 0 if it was not measured
	verdict string  // against Kafka; empty for Kafka itself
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
	case c.verdict == "":
		return c.figure()
	case strings.Contains(c.verdict, "x "):
		return c.figure() + " (**" + c.verdict + "**)"
	}
	return c.figure() + " (" + c.verdict + ")"
}

// cells returns a figure of the three systems.
func (set resultSet) cells(scenario, figure string) (cells [systemCount]cell, _ error) {
	lines := set[scenario]
	line, ok := lines[figureLines[figure]]
	if !ok {
		return cells, fmt.Errorf("the results of %s have no figure %s for three systems", scenario, figure)
	}
	isLatency := strings.Contains(figure, "p50") || strings.Contains(figure, "p99")
	overloaded := func(i int) bool {
		return meanOf(lines["broker CPU, cores"], i)+meanOf(lines["client CPU, cores"], i) >= overloadedCores
	}
	for i := range cells {
		switch cells[i].mean = meanOf(line, i); {
		case i == 0:
		case isLatency && (overloaded(0) || overloaded(i)):
			cells[i].verdict = "CPUs full"
		default:
			cells[i].verdict = shortVerdict(line[systemCount+i-1])
		}
	}
	return cells, nil
}

// meanOf returns the mean of a system in a line, or 0 if there is none.
func meanOf(line []string, system int) (mean float64) {
	if line != nil {
		text, _, _ := strings.Cut(line[system], " ")
		mean, _ = strconv.ParseFloat(text, 64)
	}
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
