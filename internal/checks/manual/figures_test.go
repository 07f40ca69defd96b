package manual

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A row of measured figures is generated from the table.md of the result set in bench/results:
//
//	| any label <!-- SCENARIO FIGURE --> | | | |
//
// FIGURE is a key of figureLines, or "disk" for the disk's own limit. The cells are the scenario's systems. Each kserver has its verdict
// against the Kafka before it. With three replicas, a last cell divides synced kserver by unsynced Kafka.
var (
	measuredRow = regexp.MustCompile(`(?m)^(\|[^|\n]*<!-- (\S+) (\S+) --> \|).*$`)
	winner      = regexp.MustCompile(`^(kserver|kafka)\S* (\S+x) better`)
	diskLine    = regexp.MustCompile(`^\* the disk's own limit: (\S+) MB/s`)
	rateMissed  = regexp.MustCompile(`^\* warning for \S+ on (\S+): rate missed`)
	longNumber  = regexp.MustCompile(`((?:^|[^\d.])\d{1,3})(\d{3})\b`)
)

const benchmarksPage = "docs/benchmarks.md"

// figureLines are the names of the lines of table.md.
var figureLines = map[string]string{
	"cpu":            "broker CPU without compiler, s/GB produced",
	"cpu-record":     "broker CPU without compiler, us/record produced",
	"cpu-one":        "broker CPU without compiler (one), s/GB consumed",
	"cpu-eight":      "broker CPU without compiler (eight), s/GB consumed",
	"machine":        "whole machine's CPU without kbench and compiler, s/GB produced",
	"machine-record": "whole machine's CPU without kbench and compiler, us/record produced",
	"mb":             "produced, MB/s",
	"mb-one":         "consumed (one), MB/s",
	"mb-eight":       "consumed (eight), MB/s",
	"sustained":      "sustained, MB/s",
	"records":        "consumed, records/s",
	"commits":        "offsets committed, commits/s",
	"transactions":   "committed, transactions/s",
	"mb-reader":      "consumed (reader), MB/s",
	"p50":            "produce p50, ms",
	"p99":            "produce p99, ms",
	"p99-load":       "produce p99 (load), ms",
	"first-ack":      "exec to first acknowledgement, ms",
	"rss":            "idle RSS, MiB",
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
				t.Errorf("%s: %v in the row\n%s", p.path, err, row)
				return row
			}
			want := m[1]
			for _, c := range cells {
				want += strings.TrimRight(" "+c.String(), " ") + " |"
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
