package report

import (
	"bytes"
	"cmp"
	_ "embed"
	"encoding/base64"
	"fmt"
	"html/template"
	"os"
	"slices"
	"strings"
	"time"

	"kserver/cmd/kbench/internal/chart"
	"kserver/cmd/kbench/internal/latency"
)

//go:embed layout.html.tmpl
var layoutText string

//go:embed result.html.tmpl
var resultText string

// Page returns a self-contained page. text defines the templates "title" and "body".
func Page(text string, data any) ([]byte, error) {
	layout := template.Must(template.New("layout").Funcs(template.FuncMap{
		"time": func(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }, "rate": Rate, "count": Count, "latency": Latency,
		"colour": func(i int) template.CSS { return template.CSS(chart.Colour(i)) }, // of a fixed list
	}).Parse(layoutText))
	var page bytes.Buffer
	err := template.Must(layout.Parse(text)).Execute(&page, data)
	return page.Bytes(), err
}

// Plot is a drawn chart, for the template "plot".
type Plot struct {
	Title string
	URL   template.URL
}

// NewPlot embeds an SVG image.
func NewPlot(title string, svg []byte) Plot {
	return Plot{title, template.URL("data:image/svg+xml;base64," + base64.StdEncoding.EncodeToString(svg))}
}

// Draw draws the charts that have points.
func Draw(charts ...*chart.Chart) (plots []Plot) {
	for _, c := range charts {
		if svg := c.SVG(); svg != nil {
			plots = append(plots, NewPlot(c.Title, svg))
		}
	}
	return plots
}

// Charts are the plots of runs. Each call of an Add method adds a curve.
type Charts struct{ Latency, Rate, Worst, Capacity chart.Chart }

// NewCharts returns empty charts, whose titles end with suffix.
func NewCharts(suffix string) *Charts {
	c := &Charts{
		Latency:  chart.Chart{Title: "Latency by percentile" + suffix, YLabel: "ms", LogY: true},
		Rate:     chart.Chart{Title: "Throughput" + suffix, XLabel: "seconds", YLabel: "MB/s"},
		Worst:    chart.Chart{Title: "Highest latency" + suffix, XLabel: "seconds", YLabel: "ms", LogY: true},
		Capacity: chart.Chart{Title: "Latency against rate" + suffix, XLabel: "MB/s", YLabel: "p99, ms", LogX: true, LogY: true},
	}
	for _, p := range new(latency.Summary).Percentiles() {
		c.Latency.XNames = append(c.Latency.XNames, p.Name)
	}
	return c
}

func millis(d time.Duration) float64 { return d.Seconds() * 1e3 }

// AddLatency adds the percentiles that have enough samples.
func (c *Charts) AddLatency(name string, colour int, s *latency.Summary) {
	curve := chart.Series{Name: name, Colour: colour, Line: true, Mark: chart.Dot}
	for i, p := range s.Percentiles() {
		if !p.Vague {
			curve.Points = append(curve.Points, chart.Point{X: float64(i), Y: millis(p.Value)})
		}
	}
	c.Latency.Series = append(c.Latency.Series, curve)
}

// maxPoints bounds the points of a curve over time. Longer series combine their intervals.
const maxPoints = 300

// AddSeries adds the throughput and the highest latency over time. s may be nil.
func (c *Charts) AddSeries(name string, colour int, s *Series, measuredSeconds float64) {
	if s == nil || s.Interval <= 0 {
		return
	}
	rate, worst := chart.Series{Name: name, Colour: colour, Line: true}, chart.Series{Name: name, Colour: colour, Line: true}
	n := min(len(s.Bytes), int(measuredSeconds/s.Interval.Seconds()+0.01)) // without the interval that the end has cut
	each := n/maxPoints + 1
	for i := 0; i+each <= n; i += each {
		var bytes int64
		for _, b := range s.Bytes[i : i+each] {
			bytes += b
		}
		x := float64(i+each) * s.Interval.Seconds()
		rate.Points = append(rate.Points, chart.Point{X: x, Y: float64(bytes) / 1e6 / s.Interval.Seconds() / float64(each)})
		if i+each <= len(s.Worst) {
			worst.Points = append(worst.Points, chart.Point{X: x, Y: millis(slices.Max(s.Worst[i : i+each]))})
		}
	}
	c.Rate.Series, c.Worst.Series = append(c.Rate.Series, rate), append(c.Worst.Series, worst)
}

// AddSteps adds the p99 of every step of a search, with a kind of mark for each outcome, and extends the line of its bound. A step
// without a p99 is drawn above all others. prefix begins the names in the legend.
func (c *Charts) AddSteps(prefix string, colour int, search *Capacity) {
	if c.Capacity.Series == nil {
		c.Capacity.Series = []chart.Series{{Name: fmt.Sprint("bound of ", search.P99Bound), Line: true, Dashed: true}}
	}
	steps, highest := search.ByRate(), search.P99Bound
	for _, s := range steps {
		highest = max(highest, s.P99)
	}
	sustained := chart.Series{Name: prefix + "sustained", Colour: colour, Mark: chart.Dot}
	short := chart.Series{Name: prefix + "held for a short step", Colour: colour, Mark: chart.Ring}
	late := chart.Series{Name: prefix + "p99 above the bound", Colour: colour, Mark: chart.Triangle}
	overloaded := chart.Series{Name: prefix + "overloaded", Colour: colour, Mark: chart.Cross}
	bound := &c.Capacity.Series[0]
	for _, s := range steps {
		series := &sustained
		switch {
		case s.Behind:
			series = &overloaded
		case !s.Sustained:
			series = &late
		case !s.Long:
			series = &short
		}
		series.Points = append(series.Points, chart.Point{X: s.BytesPerSecond / 1e6, Y: millis(cmp.Or(s.P99, 2*highest))})
		bound.Points = append(bound.Points, chart.Point{X: s.BytesPerSecond / 1e6, Y: millis(search.P99Bound)})
	}
	slices.SortFunc(bound.Points, func(a, b chart.Point) int { return cmp.Compare(a.X, b.X) })
	c.Capacity.Series = append(c.Capacity.Series, sustained, short, late, overloaded)
	c.Capacity.Wide = true
}

// WritePage writes the result to a file, as one self-contained HTML page.
func (r *Result) WritePage(file string) error {
	charts := NewCharts("")
	for i, l := range r.Latencies() {
		charts.AddLatency(l.Name, i, l.Summary)
	}
	if r.Produce != nil {
		charts.AddSeries("produced", 0, r.Produce.Series, r.MeasuredSeconds)
	}
	if r.Consume != nil {
		charts.AddSeries("consumed", 2, r.Consume.Series, r.MeasuredSeconds)
	}
	if c := r.Capacity; c != nil {
		charts.AddSteps("", 0, c)
		at := []chart.Point{{X: c.BytesPerSecond / 1e6, Y: millis(c.P99)}}
		charts.Capacity.Series = append(charts.Capacity.Series, chart.Series{Name: "the result", Colour: 1, Mark: chart.Dot, Points: at})
	}
	lead, plots := Draw(&charts.Capacity), Draw(&charts.Latency, &charts.Rate, &charts.Worst)
	page, err := Page(resultText, map[string]any{
		"Result": r, "Lead": lead, "Plots": plots, "Command": strings.Join(r.Args, " "),
		"Facts": append(r.setting(), r.rates()...), "Latencies": r.latencyRows(), "Costs": r.costs(), "Vague": r.vagueNote(),
	})
	if err != nil {
		return err
	}
	return os.WriteFile(file, page, 0o644)
}
