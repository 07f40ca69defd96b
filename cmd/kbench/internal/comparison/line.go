package comparison

import (
	"slices"
	"strings"

	"kserver/cmd/kbench/scenario"
)

// Line is one line of a result: a figure of every system.
type Line struct {
	Label string
	// Headline is the line's name in the summary; if it is empty, the summary omits the line.
	Headline string
	Unit     string // empty for a ratio
	// Values are in the order of the outcome's systems. A system without the figure has a Spread with zero rounds.
	Values []Spread
	// Advantages are in the order of the outcome's pairs.
	Advantages []Advantage
	rounds     map[string]byRound // by system
	Verdicts   []Verdict
}

// measured reports whether any system has the figure.
func (l *Line) measured() bool {
	return slices.ContainsFunc(l.Values, func(v Spread) bool { return v.Rounds > 0 })
}

func (l *Line) name() string {
	if l.Unit == "" {
		return l.Label
	}
	return l.Label + ", " + l.Unit
}

// Verdict compares a measurement with its target.
type Verdict struct {
	Target scenario.Target
	Value  Spread // its mean is compared with the target
	Met    bool   // also false if nothing was measured
	Void   string // why there is no verdict, or ""
}

// lines computes the lines that the outcome's scenario shows.
func (o *Outcome) lines(sc *scenario.Scenario) (lines []Line) {
	manyRuns := len(sc.RunNames()) > 1
	for _, show := range sc.Shows {
		lines = append(lines, o.line(show, manyRuns))
		// A broker may leave work to the kernel's threads, as Kafka does with its writeback. So its own CPU time never stands alone.
		// Beside another run, the machine's time would include that run's kbench.
		alone := slices.ContainsFunc(sc.Runs, func(r scenario.Run) bool { return r.Name == show.Of.Run && len(r.Beside) == 0 })
		per, isCPU := strings.CutPrefix(show.Of.Figure, "broker.cpu_")
		whole := scenario.Show{Of: scenario.Ref{Figure: "machine.cpu_" + per, Run: show.Of.Run}}
		shown := slices.ContainsFunc(sc.Shows, func(s scenario.Show) bool { return s.Of == whole.Of })
		if !isCPU || !alone || shown || show.Per != nil {
			continue
		}
		if l := o.line(whole, manyRuns); l.measured() {
			lines = append(lines, l)
		}
	}
	return lines
}

func (o *Outcome) line(show scenario.Show, nameRuns bool) Line {
	f := figureOf(show.Of.Figure)
	label := func(f Figure, run string) string {
		if nameRuns {
			return f.Label + " (" + run + ")"
		}
		return f.Label
	}
	of := make(map[string]byRound)
	l := Line{Label: label(f, show.Of.Run), Headline: show.Headline, Unit: o.unit(f, show.Of.Run), rounds: of}
	for _, s := range o.Systems {
		of[s.Name] = o.values(f, s.Name, show.Of.Run)
	}
	if show.Per != nil {
		per := figureOf(show.Per.Figure)
		l.Label, l.Unit = l.Label+" / "+label(per, show.Per.Run), ""
		f.better = neither
		for _, s := range o.Systems {
			of[s.Name] = ratios(of[s.Name], o.values(per, s.Name, show.Per.Run))
		}
	}
	for _, s := range o.Systems {
		l.Values = append(l.Values, of[s.Name].spread())
	}
	for _, pair := range o.pairs() {
		l.Advantages = append(l.Advantages, o.advantage(show, of, f.better, pair))
	}
	for _, t := range show.Targets {
		value := of[t.System]
		if t.Base != "" {
			value = ratios(value, of[t.Base])
		}
		v := Verdict{Target: t, Value: value.spread(), Void: o.void(show, t.System, t.Base)}
		v.Met = v.Void == "" && v.Value.Rounds > 0 && t.Met(v.Value.Mean)
		l.Verdicts = append(l.Verdicts, v)
	}
	return l
}

// unit returns the unit of a run's figure. That of a cost names its base, as in "s/GB produced".
func (o *Outcome) unit(f Figure, run string) string {
	for _, m := range o.Runs {
		if f.divided() && m.Run == run {
			if base, _, _ := decoded(m.Result).CostBase(); base != "" {
				return f.Unit + " " + base
			}
		}
	}
	return f.Unit
}

// advantage compares a pair of systems.
func (o *Outcome) advantage(show scenario.Show, of map[string]byRound, better direction, pair [2]int) Advantage {
	over := o.Systems[pair[1]].Name
	a := Advantage{Of: o.Systems[pair[0]].Name, Over: over}
	switch better {
	case neither:
		return a
	case higher:
		a.estimate(ratios(of[a.Of], of[over]))
	case lower:
		a.estimate(ratios(of[over], of[a.Of]))
	}
	a.Void = o.void(show, a.Of, over)
	if a.Void == "" && a.Rounds > 0 && a.Rounds < max(len(of[a.Of]), len(of[over])) {
		a.Void = "a round is 0 or missing" // the factor would not be the ratio of the two figures
	}
	return a
}

// values returns a figure of a system's run in every round that has it, and has not failed.
func (o *Outcome) values(f Figure, system, run string) byRound {
	v := make(byRound)
	for _, m := range o.runsOf(system, run) {
		if x, ok := f.in(m.Result); ok {
			v[m.Round] = x
		}
	}
	return v
}

// runsOf returns the rounds of a system's run that have not failed.
func (o *Outcome) runsOf(system, run string) []Measured {
	return slices.DeleteFunc(slices.Clone(o.Runs), func(m Measured) bool { return m.System != system || m.Run != run || m.Failed })
}
