package comparison

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"kserver/cmd/kbench/internal/limits"
	"kserver/cmd/kbench/internal/report"
	"kserver/cmd/kbench/scenario"
)

// Results holds the contents of a results directory: one outcome per scenario.
type Results struct {
	Outcomes []*Outcome `json:"outcomes"`
}

// Outcome holds the raw results of one scenario.
type Outcome struct {
	Scenario string         `json:"scenario"`
	Text     string         `json:"text"` // of the scenario's file
	Started  time.Time      `json:"started"`
	Version  string         `json:"version"` // of kbench
	Machine  report.Machine `json:"machine"`
	Disk     string         `json:"disk,omitempty"` // file system of the systems' data
	Limits   *limits.Limits `json:"limits,omitempty"`
	Rounds   int            `json:"rounds"` // number of measured rounds
	Duration time.Duration  `json:"duration_ns"`
	WarmUp   time.Duration  `json:"warm_up_ns"`
	Systems  []Side         `json:"systems"`
	Runs     []Measured     `json:"runs"`
	Checks   []Check        `json:"checks,omitempty"`
}

// Measured is one run of one round.
type Measured struct {
	System string          `json:"system"`
	Round  int             `json:"round"` // from 1
	Run    string          `json:"run"`
	Result json.RawMessage `json:"result"`
	Failed bool            `json:"failed,omitempty"` // its figures do not count
}

// Check is the verdict about a system's records, a fault of a run, or a warning.
type Check struct {
	System  string `json:"system"`
	Run     string `json:"run"` // of the scenario, or setup
	OK      bool   `json:"ok"`
	Records int64  `json:"records"` // acknowledged and read back
	Fault   string `json:"fault,omitempty"`
	Warning bool   `json:"warning,omitempty"` // Fault qualifies the figures, but the run has not failed
}

func (c Check) faulty() bool { return !c.OK && !c.Warning }

// kind returns the first words of a warning, such as "throttled".
func (c Check) kind() string {
	kind, _, _ := strings.Cut(c.Fault, ":")
	return kind
}

// unsound lists the beginnings of the warnings whose runs did not measure what the scenario asks for.
var unsound = []string{
	"rate missed", report.LimitedByKbench, report.SharedQuota, "limited by --max-rate", notSettled, noOverlap, report.UnlikeTheFile,
}

// void returns why a line allows no verdict on these systems, or "".
func (o *Outcome) void(show scenario.Show, systems ...string) (why string) {
	kinds := unsound
	if figureOf(show.Of.Figure).isLatency() { // kbench's lateness falsifies only latencies
		kinds = append(slices.Clip(kinds), report.KbenchLate)
	}
	for _, c := range o.Checks {
		if !slices.Contains(systems, c.System) {
			continue
		}
		if c.faulty() {
			return "faults on " + c.System
		}
		for _, kind := range kinds {
			if strings.HasPrefix(c.Fault, kind) && (c.Run == show.Of.Run || show.Per != nil && c.Run == show.Per.Run) {
				why = kind + " on " + c.System
			}
		}
	}
	return why
}

// pairs returns the systems that are compared, by their positions: each baseline with the later systems that are no baselines.
func (o *Outcome) pairs() (pairs [][2]int) {
	isBaseline := func(i int) bool { return i == 0 || o.Systems[i].Baseline }
	for i := range o.Systems {
		for j := i + 1; j < len(o.Systems); j++ {
			if isBaseline(i) && !isBaseline(j) {
				pairs = append(pairs, [2]int{i, j})
			}
		}
	}
	return pairs
}

// Faulty reports whether a run has failed.
func (o *Outcome) Faulty() bool { return slices.ContainsFunc(o.Checks, Check.faulty) }

// ReadResults reads a file that Write wrote. A missing file gives empty results.
func ReadResults(file string) (*Results, error) {
	b, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return new(Results), nil
	}
	if err != nil {
		return nil, err
	}
	r := new(Results)
	if err := json.Unmarshal(b, r); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	if slices.ContainsFunc(r.Outcomes, func(o *Outcome) bool { return o == nil || len(o.Systems) == 0 }) {
		return nil, fmt.Errorf("%s: a scenario has no systems", file)
	}
	return r, nil
}

// Put adds an outcome in scenario name order. It replaces an earlier outcome of the same scenario.
func (r *Results) Put(o *Outcome) {
	r.Outcomes = append(slices.DeleteFunc(r.Outcomes, func(x *Outcome) bool { return x.Scenario == o.Scenario }), o)
	slices.SortFunc(r.Outcomes, func(a, b *Outcome) int { return strings.Compare(a.Scenario, b.Scenario) })
}

// Write replaces the file atomically, with one outcome per line.
func (r *Results) Write(file string) error {
	var lines []string
	for _, o := range r.Outcomes {
		line, err := json.Marshal(o)
		if err != nil {
			return fmt.Errorf("encode scenario %s: %w", o.Scenario, err)
		}
		lines = append(lines, string(line))
	}
	return report.Replace(file, []byte("{\"outcomes\":[\n"+strings.Join(lines, ",\n")+"\n]}\n"))
}

// The files of a directory of results.
const (
	ResultsFile = "results.json"
	pageFile    = "report.html"
	tableFile   = "table.md"
	summaryFile = "summary.md"
	plotFile    = "summary.svg"
)

// WriteReports writes the page, the table, the summary and its plot into dir.
func (r *Results) WriteReports(dir string) error {
	all, err := r.sections()
	if err != nil {
		return err
	}
	plot := all.plot()
	page, err := all.page(plot)
	if err != nil {
		return err
	}
	if file := filepath.Join(dir, plotFile); plot != nil {
		err = os.WriteFile(file, plot, 0o644)
	} else {
		err = os.RemoveAll(file) // it would show earlier results
	}
	return errors.Join(err,
		os.WriteFile(filepath.Join(dir, summaryFile), all.summary(), 0o644),
		os.WriteFile(filepath.Join(dir, pageFile), page, 0o644),
		os.WriteFile(filepath.Join(dir, tableFile), all.tables(), 0o644))
}

// dropped are the result fields that are not stored: details of kbench's environment, and what the
// scenario and the outcome already contain.
var dropped = []string{"args", "settings", "machine", "labels", "limits", "of_limits", "version", "integrity", "command"}

// histograms are needed only to merge results. They are the last field of a latency.
var histograms = regexp.MustCompile(`,\s*"histogram":\s*"[0-9: ]*"`)

// slim removes the dropped fields from a result.
func slim(result json.RawMessage) (json.RawMessage, error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(histograms.ReplaceAll(result, nil), &fields); err != nil {
		return nil, err
	}
	for _, name := range dropped {
		delete(fields, name)
	}
	return json.Marshal(fields)
}
