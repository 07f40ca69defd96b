package comparison

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kserver/cmd/kbench/internal/report"
	"kserver/cmd/kbench/scenario"
)

// Figure is a number in the result of a run.
type Figure struct {
	Name   string // in scenario files
	Label  string
	Unit   string
	path   string  // dot-separated path in the JSON result
	scale  float64 // from the JSON's unit to Unit
	better direction
}

// direction says which values of a figure are better.
type direction int

const (
	neither direction = iota // the figure describes the run, and not the system
	higher
	lower
)

const (
	perMilli = 1e-6 // nanoseconds to milliseconds
	perMB    = 1e-6 // bytes to 10^6 bytes
	perMiB   = 1.0 / (1 << 20)
)

var figures = []Figure{
	{"capacity.records", "sustained", "records/s", "capacity.records_per_second", 1, higher},
	{"capacity.mb", "sustained", "MB/s", "capacity.bytes_per_second", perMB, higher},
	{"capacity.times", "sustained", "times the recorded traffic", "capacity.times_recorded", 1, higher},
	{"backlog.mb", "consumed while the backlog drains", "MB/s", "backlog.bytes_per_second", perMB, higher},
	{"produce.records", "produced", "records/s", "produce.records_per_second", 1, higher},
	{"produce.mb", "produced", "MB/s", "produce.bytes_per_second", perMB, higher},
	{"produce.p50", "produce p50", "ms", "produce.latency.p50_ns", perMilli, lower},
	{"produce.p99", "produce p99", "ms", "produce.latency.p99_ns", perMilli, lower},
	{"produce.p999", "produce p99.9", "ms", "produce.latency.p999_ns", perMilli, lower},
	{"produce.max", "produce max", "ms", "produce.latency.max_ns", perMilli, lower},
	{"transactions", "committed", "transactions/s", "transactions.per_second", 1, higher},
	{"transactions.p50", "transaction p50", "ms", "transactions.latency.p50_ns", perMilli, lower},
	{"transactions.p99", "transaction p99", "ms", "transactions.latency.p99_ns", perMilli, lower},
	{"commit.p99", "commit p99", "ms", "transactions.commit.p99_ns", perMilli, lower},
	{"offsets", "offsets committed", "commits/s", "offset_commits.per_second", 1, higher},
	{"offsets.p99", "offset commit p99", "ms", "offset_commits.latency.p99_ns", perMilli, lower},
	{"rebalance", "rebalance", "ms", "rebalances.latency.mean_ns", perMilli, lower},
	{"rebalance.wait", "member's wait for its assignment, p99", "ms", "rebalances.waits.p99_ns", perMilli, lower},
	{"rebalance.cpu", "broker CPU of a rebalance", "ms", "rebalances.broker_cpu_seconds", 1e3, lower},
	{"rebalance.formed", "group formed", "ms", "rebalances.formed_ns", perMilli, lower},
	{"compaction.mb", "compacted", "MB/s", "compaction.bytes_per_second", perMB, higher},
	{"consume.records", "consumed", "records/s", "consume.records_per_second", 1, higher},
	{"consume.mb", "consumed", "MB/s", "consume.bytes_per_second", perMB, higher},
	{"fetch.p50", "fetch p50", "ms", "consume.latency.p50_ns", perMilli, lower},
	{"fetch.p99", "fetch p99", "ms", "consume.latency.p99_ns", perMilli, lower},
	{"e2e.p50", "end to end p50", "ms", "end_to_end.p50_ns", perMilli, lower},
	{"e2e.p99", "end to end p99", "ms", "end_to_end.p99_ns", perMilli, lower},
	{"e2e.p999", "end to end p99.9", "ms", "end_to_end.p999_ns", perMilli, lower},
	{"broker.cpu_gb", "broker CPU", "s/GB", "broker.cpu_seconds_per_gb", 1, lower},
	{"broker.cpu_record", "broker CPU", "us/record", "broker.cpu_seconds_per_million_records", 1, lower},
	{"broker.net_cpu_gb", "broker CPU without compiler", "s/GB", "without_compiler.cpu_seconds_per_gb", 1, lower},
	{"broker.net_cpu_record", "broker CPU without compiler", "us/record", "without_compiler.cpu_seconds_per_million_records", 1, lower},
	{"machine.cpu_gb", "whole machine's CPU without kbench", "s/GB", "whole_machine.cpu_seconds_per_gb", 1, lower},
	{"machine.cpu_record", "whole machine's CPU without kbench", "us/record", "whole_machine.cpu_seconds_per_million_records", 1, lower},
	{"machine.net_cpu_gb", "whole machine's CPU without kbench and compiler", "s/GB", "machine_without_compiler.cpu_seconds_per_gb", 1, lower},
	{"machine.net_cpu_record", "whole machine's CPU without kbench and compiler", "us/record",
		"machine_without_compiler.cpu_seconds_per_million_records", 1, lower},
	{"broker.cores", "broker CPU", "cores", "broker.cores", 1, neither},
	{"broker.rss", "broker RSS", "MiB", "broker.max_rss_bytes", perMiB, lower},
	{"client.cores", "client CPU", "cores", "client.cores", 1, neither},
	{"others.cores", "CPU of other processes", "cores", "other_cores", 1, neither},
	{"machine.stolen", "stolen by the hypervisor", "% of CPU time", "stolen_percent", 1, neither},
	{"start.first_ack", "exec to first acknowledgement", "ms", "first_ack.median_ms", 1, lower},
	{"start.restart", "exec to acknowledgement after kill -9", "ms", "after_kill.median_ms", 1, lower},
	{"start.idle_rss", "idle RSS", "MiB", "idle_rss", perMiB, lower},
	{"start.idle_cpu", "idle CPU", "% of a core", "idle_cpu_percent", 1, lower},
}

// figureOf returns the figure of that name, or the zero Figure.
func figureOf(name string) Figure {
	if i := slices.IndexFunc(figures, func(f Figure) bool { return f.Name == name }); i >= 0 {
		return figures[i]
	}
	return Figure{}
}

// checkFigures returns an error if a scenario shows an unknown figure.
func checkFigures(s *scenario.Scenario) error {
	for _, show := range s.Shows {
		for _, ref := range []*scenario.Ref{&show.Of, show.Per} {
			if ref != nil && figureOf(ref.Figure) == (Figure{}) {
				return fmt.Errorf("scenario %s: unknown figure %q", s.Name, ref.Figure)
			}
		}
	}
	return nil
}

// FigureNames lists the names of all figures, in indented lines.
func FigureNames() (text string) {
	for i, f := range figures {
		if i%8 == 0 {
			text += "\n "
		}
		text += " " + f.Name
	}
	return text
}

// divided reports whether the figure is a cost per byte or per record.
func (f Figure) divided() bool { return strings.Contains(f.path, ".cpu_seconds_per_") }

func (f Figure) isLatency() bool { return strings.HasSuffix(f.path, "_ns") }

// in finds the figure in the JSON of a result; ok is false when it has none.
func (f Figure) in(result json.RawMessage) (v float64, ok bool) {
	if strings.Contains(f.path, "without_compiler.") {
		r := decoded(result)
		costs := map[string]any{"without_compiler": withoutCompiler(r.Broker), "machine_without_compiler": withoutCompiler(r.WholeMachine)}
		result, _ = json.Marshal(costs) // after an error, there is no figure
	}
	raw, ok := lookUp(result, f.path)
	if !ok || json.Unmarshal(raw, &v) != nil {
		return 0, false
	}
	return v * f.scale, true
}

// withoutCompiler returns a broker's costs per byte and per record without the share of a JVM's compiler threads. c may be nil.
func withoutCompiler(c *report.Cost) *report.Cost {
	if c == nil {
		return nil
	}
	rest := 1 - c.CompilerShare()
	return &report.Cost{CPUPerGB: rest * c.CPUPerGB, CPUPerMillion: rest * c.CPUPerMillion}
}

// lookUp follows a path of field names into JSON; null counts as missing.
func lookUp(raw json.RawMessage, path string) (json.RawMessage, bool) {
	for name := range strings.SplitSeq(path, ".") {
		var fields map[string]json.RawMessage
		if json.Unmarshal(raw, &fields) != nil {
			return nil, false
		}
		var ok bool
		if raw, ok = fields[name]; !ok {
			return nil, false
		}
	}
	return raw, string(raw) != "null"
}

// number formats a figure with three significant digits, and all digits before the point.
func number(v float64) string {
	if v == 0 {
		return "0"
	}
	s := strconv.FormatFloat(v, 'g', 3, 64)
	if !strings.ContainsAny(s, "e") {
		return s
	}
	if v >= 1 || v <= -1 {
		return strconv.FormatFloat(v, 'f', 0, 64)
	}
	return strconv.FormatFloat(v, 'f', 6, 64)
}
