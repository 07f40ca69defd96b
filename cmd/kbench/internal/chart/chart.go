// Package chart draws the plots of kbench's reports as SVG, with gonum.org/v1/plot.
package chart

import (
	"bytes"
	"fmt"
	"image/color"
	"math"
	"slices"
	"strconv"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/font"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
	"gonum.org/v1/plot/vg/vgsvg"
)

// palette is that of Okabe and Ito, whose colours differ for colour-blind readers too.
var palette = []color.RGBA{
	{0x00, 0x72, 0xb2, 0xff}, {0xd5, 0x5e, 0x00, 0xff}, {0x00, 0x9e, 0x73, 0xff}, {0xcc, 0x79, 0xa7, 0xff},
	{0xe6, 0x9f, 0x00, 0xff}, {0x56, 0xb4, 0xe9, 0xff},
}

var grey = color.Gray{0x70}

// Colour returns colour number i as CSS writes it.
func Colour(i int) string {
	c := palette[i%len(palette)]
	return fmt.Sprintf("#%02x%02x%02x", c.R, c.G, c.B)
}

// Point is a point of a series.
type Point = plotter.XY

// Series is a curve, or a set of points.
type Series struct {
	Name         string
	Colour       int
	Points       []Point
	Line, Dashed bool
	Mark         draw.GlyphStyle // of each point, or none
}

// The kinds of marks.
var (
	Dot      = draw.GlyphStyle{Shape: draw.CircleGlyph{}, Radius: 2.5}
	Ring     = draw.GlyphStyle{Shape: draw.RingGlyph{}, Radius: 2.5}
	Triangle = draw.GlyphStyle{Shape: draw.TriangleGlyph{}, Radius: 3.5}
	Cross    = draw.GlyphStyle{Shape: draw.CrossGlyph{}, Radius: 5}
)

// Chart is a plot of series. Points that a logarithmic axis cannot show are left out.
type Chart struct {
	Title, XLabel, YLabel string
	LogX, LogY            bool
	XNames                []string // of the x values 0, 1, ...
	Series                []Series
	Wide                  bool
}

// SVG draws the chart. It returns nil if there is no point to show.
func (c *Chart) SVG() []byte {
	p := newPlot(c.Title, c.XLabel, c.YLabel)
	shown := 0
	for _, s := range c.Series {
		points := slices.DeleteFunc(slices.Clone(s.Points), func(at Point) bool { return !fits(at.X, c.LogX) || !fits(at.Y, c.LogY) })
		if len(points) == 0 {
			continue
		}
		line := &plotter.Line{XYs: points, LineStyle: draw.LineStyle{Color: palette[s.Colour%len(palette)], Width: 1.5}}
		marks := &plotter.Scatter{XYs: points, GlyphStyle: s.Mark}
		marks.Color = line.Color
		if s.Dashed {
			line.Color, line.Width, line.Dashes = grey, 1, []vg.Length{4, 3}
		}
		var legend []plot.Thumbnailer
		if s.Line {
			p.Add(line)
			legend = append(legend, line)
		}
		if s.Mark.Shape != nil {
			p.Add(marks)
			legend = append(legend, marks)
		}
		p.Legend.Add(s.Name, legend...)
		shown++
	}
	if shown == 0 {
		return nil
	}
	if c.XNames != nil {
		p.NominalX(c.XNames...)
	} else if c.LogX {
		logAxis(&p.X, 0)
	}
	legendSpace := 0.1 * float64(shown)
	if c.LogY {
		logAxis(&p.Y, legendSpace)
	} else {
		p.Y.Min, p.Y.Max = 0, p.Y.Max*(1.05+legendSpace)
	}
	if c.Wide {
		return render(p, 720, 330)
	}
	return render(p, 370, 250)
}

func fits(v float64, log bool) bool { return !math.IsNaN(v) && !math.IsInf(v, 0) && (v > 0 || !log) }

// Ratio is a row of a plot of ratios.
type Ratio struct {
	Name             string
	Value, Low, High float64 // above 0; Low and High are the ends of its interval
}

// Ratios draws a point with an interval for each row, the first on top. A row is blue if its interval lies above 1,
// orange if it lies below, and else grey. It returns nil without rows that it can show.
func Ratios(title, label string, rows []Ratio) []byte {
	const longest = 100 // an interval from very few rounds would squeeze all others
	rows = slices.DeleteFunc(slices.Clone(rows), func(r Ratio) bool { return !fits(r.Value/longest, true) || !fits(r.Value*longest, true) })
	if len(rows) == 0 {
		return nil
	}
	p := newPlot(title, label, "")
	var names []string
	for _, r := range slices.Backward(rows) {
		y := float64(len(names))
		names = append(names, r.Name)
		interval := &plotter.Line{XYs: plotter.XYs{{X: max(r.Low, r.Value/longest), Y: y}, {X: min(r.High, r.Value*longest), Y: y}}}
		if interval.Color, interval.Width = grey, 2; r.Low > 1 {
			interval.Color = palette[0]
		} else if r.High < 1 {
			interval.Color = palette[1]
		}
		point := draw.GlyphStyle{Color: interval.Color, Shape: draw.CircleGlyph{}, Radius: 3.5}
		p.Add(interval, &plotter.Scatter{XYs: plotter.XYs{{X: r.Value, Y: y}}, GlyphStyle: point})
	}
	p.Add(&plotter.Line{XYs: plotter.XYs{{X: 1, Y: -0.5}, {X: 1, Y: float64(len(rows)) - 0.5}}, LineStyle: plotter.DefaultLineStyle})
	p.NominalY(names...)
	logAxis(&p.X, 0)
	return render(p, 720, vg.Length(70+18*len(rows)))
}

func newPlot(title, x, y string) *plot.Plot {
	p := plot.New()
	p.Title.Text, p.X.Label.Text, p.Y.Label.Text = title, x, y
	p.Title.TextStyle.Font, p.Title.Padding = font.Font{Typeface: "Liberation", Variant: "Sans", Size: 12}, 8
	for _, f := range []*font.Font{
		&p.X.Label.TextStyle.Font, &p.Y.Label.TextStyle.Font, &p.X.Tick.Label.Font, &p.Y.Tick.Label.Font, &p.Legend.TextStyle.Font,
	} {
		*f = font.Font{Typeface: "Liberation", Variant: "Sans", Size: 10}
	}
	p.Legend.Top, p.Legend.Left, p.Legend.XOffs, p.Legend.Padding = true, true, 12, 2
	grid := plotter.NewGrid()
	grid.Horizontal.Color, grid.Vertical.Color = color.Gray{0xe4}, color.Gray{0xe4}
	p.Add(grid)
	return p
}

// logAxis makes an axis logarithmic, and adds a share of its length at the upper end.
func logAxis(a *plot.Axis, space float64) {
	a.Min, a.Max = a.Min/1.3, a.Max*1.3
	a.Max = max(a.Max*math.Pow(a.Max/a.Min, space), 3*a.Min) // wide enough for two labels
	a.Scale, a.Tick.Marker = plot.LogScale{}, plot.TickerFunc(logTicks)
}

// logTicks labels more than the powers of ten, because most of these axes span only a few of them.
func logTicks(low, high float64) (ticks []plot.Tick) {
	digits := []int{1}
	if span := high / low; span < 5 {
		digits = []int{1, 2, 3, 4, 5, 6, 7, 8, 9}
	} else if span < 2000 {
		digits = []int{1, 2, 5}
	}
	for power := int(math.Floor(math.Log10(low))); math.Pow10(power) <= high; power++ {
		for _, digit := range digits {
			if v := float64(digit) * math.Pow10(power); v >= low && v <= high {
				ticks = append(ticks, plot.Tick{Value: v, Label: strconv.FormatFloat(v, 'f', max(0, -power), 64)})
			}
		}
	}
	return ticks
}

func render(p *plot.Plot, width, height vg.Length) []byte {
	const margin = 8
	canvas := vgsvg.New(width, height)
	whole := draw.New(canvas)
	whole.SetColor(color.White)
	whole.Fill(whole.Rectangle.Path())
	p.Draw(draw.Crop(whole, margin, -margin, margin, -margin))
	var svg bytes.Buffer
	_, _ = canvas.WriteTo(&svg) // a buffer takes everything
	// The font has the widths of Arial, but few readers have it.
	return bytes.ReplaceAll(svg.Bytes(), []byte("font-family:Liberation Sans;"), []byte("font-family:Liberation Sans,Arial,sans-serif;"))
}
