package comparison

import (
	"cmp"
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"slices"
	"strings"

	"kserver/cmd/kbench/internal/chart"
	"kserver/cmd/kbench/internal/report"
)

//go:embed page.html.tmpl
var pageText string

// WritePage writes all results as one self-contained HTML page.
func (r *Results) WritePage(out io.Writer) error {
	sections, err := r.sections()
	if err != nil {
		return err
	}
	data := map[string]any{"Sections": sections, "Summary": summaryRows(sections), "Caveats": r.caveats(), "HowToRead": howToRead}
	for _, o := range r.Outcomes {
		data["Machine"], data["Disk"] = o.Machine, o.Disk
		if o.Limits != nil {
			data["Limits"] = report.LimitRows(o.Limits) // the last that were measured
		}
	}
	svg, err := r.Plot()
	if err != nil {
		return err
	}
	if svg != nil {
		data["Plot"] = report.NewPlot(plotTitle, svg)
	}
	colour := func(i int) template.CSS { return template.CSS(chart.Colour(i)) } // of a fixed list
	if err := report.NewPage(pageText, template.FuncMap{"colour": colour}).Execute(out, data); err != nil {
		return fmt.Errorf("write the report: %w", err)
	}
	return nil
}

const plotTitle = "How many times better the first system is"

// Plot draws the factors of all headlines as SVG. It returns nil if none has an interval.
func (r *Results) Plot() ([]byte, error) {
	sections, err := r.sections()
	if err != nil {
		return nil, err
	}
	var rows []chart.Ratio
	for _, s := range sections {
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
func (s section) Plots() (plots []report.Plot, _ error) {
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
		drawn, err := report.Draw(&charts.Capacity, &charts.Latency, &charts.Rate, &charts.Worst)
		if err != nil {
			return nil, err
		}
		plots = append(plots, drawn...)
	}
	return plots, nil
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
	runs := slices.DeleteFunc(slices.Clone(s.Runs), func(m Measured) bool { return m.System != system || m.Run != run || m.Failed })
	if len(runs) == 0 {
		return nil
	}
	main := s.headlines()[0].rounds[system]
	slices.SortStableFunc(runs, func(a, b Measured) int { return cmp.Compare(main[a.Round], main[b.Round]) })
	return decoded(runs[len(runs)/2].Result)
}
