package comparison

import (
	"cmp"
	_ "embed"
	"slices"
	"strings"

	"kserver/cmd/kbench/internal/chart"
	"kserver/cmd/kbench/internal/report"
)

//go:embed page.html.tmpl
var pageText string

// page returns all results as one self-contained HTML page. svg is the plot of the headlines, or nil.
func (all sections) page(svg []byte) ([]byte, error) {
	data := map[string]any{"Sections": all, "Summary": all.summaryRows(), "Caveats": all.caveats(), "HowToRead": howToRead}
	for _, o := range all {
		data["Machine"], data["Disk"] = o.Machine, o.Disk
		if o.Limits != nil {
			data["Limits"] = report.LimitRows(o.Limits) // the last that were measured
		}
	}
	if svg != nil {
		data["Plot"] = report.NewPlot(plotTitle, svg)
	}
	return report.Page(pageText, data)
}

const plotTitle = "How many times better the first system is"

// plot draws the factors of all headlines as SVG. It returns nil if none has an interval.
func (all sections) plot() []byte {
	var rows []chart.Ratio
	for _, s := range all {
		var above string
		for _, l := range s.headlines() {
			name := l.Headline
			if more, continues := strings.CutPrefix(name, "- "); continues {
				subject, _, _ := strings.Cut(above, ",")
				name = subject + ", " + more
			} else {
				above = name
			}
			for _, a := range l.Advantages {
				if a.hasInterval() {
					rows = append(rows, chart.Ratio{Name: name + ": " + a.Of + " against " + a.Over, Value: a.Factor, Low: a.Low, High: a.High})
				}
			}
		}
	}
	return chart.Ratios(plotTitle, "factor with its 95 % interval; below 1, the second system is better", rows)
}

// Plots draws every run of the scenario, from each system's typical round.
func (s section) Plots() (plots []report.Plot) {
	names := s.File.RunNames()
	for _, run := range names {
		suffix := ""
		if len(names) > 1 {
			suffix = " (" + run + ")"
		}
		charts := report.NewCharts(suffix)
		for i, side := range s.Systems {
			if r := s.typical(side.Name, run); r != nil {
				addCurves(charts, side.Name, i, r)
			}
		}
		plots = append(plots, report.Draw(&charts.Capacity, &charts.Latency, &charts.Rate, &charts.Worst)...)
	}
	return plots
}

func addCurves(charts *report.Charts, name string, colour int, r *report.Result) {
	if r.Capacity != nil { // the other curves of two systems would belong to different rates
		charts.AddSteps(name+", ", colour, r.Capacity)
		return
	}
	if r.EndToEnd != nil {
		charts.AddLatency(name+", end to end", colour, r.EndToEnd)
	} else if all := r.Latencies(); len(all) > 0 {
		charts.AddLatency(name, colour, all[0].Summary)
	}
	if flow := cmp.Or(r.Produce, r.Consume); flow != nil {
		charts.AddSeries(name, colour, flow.Series, r.MeasuredSeconds)
	}
}

// typical returns a system's run in the round that has the median of the scenario's main figure, or nil.
func (s section) typical(system, run string) *report.Result {
	runs := s.runsOf(system, run)
	if len(runs) == 0 {
		return nil
	}
	main := s.headlines()[0].rounds[system]
	slices.SortStableFunc(runs, func(a, b Measured) int { return cmp.Compare(main[a.Round], main[b.Round]) })
	return decoded(runs[len(runs)/2].Result)
}
