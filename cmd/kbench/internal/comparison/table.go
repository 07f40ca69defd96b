package comparison

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"kserver/cmd/kbench/scenario"
)

// noValue is shown for a figure that was not measured.
const noValue = "-"

// howToRead explains the cells of a table.
const howToRead = "A figure is the geometric mean of the rounds (arithmetic if one is 0), with the lowest and the highest round. " +
	"A factor is the ratio of two figures. Its 95 % confidence interval comes from the ratios within each round; more rounds narrow it."

// String returns the mean, and the range where there is more than one round.
func (s Spread) String() string {
	switch {
	case s.Rounds == 0:
		return noValue
	case s.Rounds == 1:
		return number(s.Mean)
	}
	return fmt.Sprintf("%s (%s-%s)", number(s.Mean), number(s.Min), number(s.Max))
}

// String returns the target, whether it was met, and the measured value.
func (v Verdict) String() string {
	switch {
	case v.Value.Rounds == 0:
		return v.Target.String() + ": not measured"
	case v.Void != "":
		return v.Target.String() + ": no verdict: " + v.Void
	case v.Met:
		return v.Target.String() + ": met, " + v.Value.String()
	}
	return v.Target.String() + ": MISSED, " + v.Value.String()
}

// String says what was checked and what was found.
func (c Check) String() string {
	switch {
	case c.OK:
		return fmt.Sprintf("integrity of %s on %s: OK, %d records acknowledged and read back", c.Run, c.System, c.Records)
	case c.Warning:
		return fmt.Sprintf("warning for %s on %s: %s", c.Run, c.System, c.Fault)
	}
	return fmt.Sprintf("FAULT of %s on %s: %s", c.Run, c.System, c.Fault)
}

// section is an outcome as every report shows it.
type section struct {
	*Outcome
	File  *scenario.Scenario
	Lines []Line
	Facts []facts
}

func (o *Outcome) section() (s section, err error) {
	s.Outcome, s.Facts = o, o.facts()
	if s.File, err = o.ParsedScenario(); err != nil {
		return s, fmt.Errorf("scenario %s: %w", o.Scenario, err)
	}
	s.Lines, err = o.Lines()
	return s, err
}

func (r *Results) sections() (all []section, _ error) {
	for _, o := range r.Outcomes {
		s, err := o.section()
		if err != nil {
			return nil, err
		}
		all = append(all, s)
	}
	return all, nil
}

// Rows returns a heading and a row for each line that was measured or has a target: a column for each
// system, one for each comparison with the first system, and one for the targets.
func (s section) Rows() [][]string {
	heading := []string{""}
	for _, side := range s.Systems {
		heading = append(heading, side.Name)
	}
	for _, side := range s.Systems[1:] {
		heading = append(heading, s.Systems[0].Name+" against "+side.Name)
	}
	judged := slices.ContainsFunc(s.Lines, func(l Line) bool { return len(l.Verdicts) > 0 })
	if judged {
		heading = append(heading, "target")
	}
	rows := [][]string{heading}
	for _, l := range s.Lines {
		if len(l.Verdicts) == 0 && !l.measured() {
			continue
		}
		row := slices.Concat([]string{l.name()}, texts(l.Values), texts(l.Advantages))
		if judged {
			row = append(row, strings.Join(texts(l.Verdicts), "; "))
		}
		rows = append(rows, row)
	}
	return rows
}

func texts[T fmt.Stringer](values []T) (all []string) {
	for _, v := range values {
		all = append(all, v.String())
	}
	return all
}

// headlines returns the lines for the summary: those with a headline, or else the first.
func (s section) headlines() []Line {
	lines := slices.DeleteFunc(slices.Clone(s.Lines), func(l Line) bool { return l.Headline == "" })
	if len(lines) == 0 {
		lines = append(lines, s.Lines[0])
		lines[0].Headline = s.Scenario + ": " + lines[0].name()
	}
	return lines
}

// Problems returns the faults and the warnings.
func (o *Outcome) Problems() []Check {
	return slices.DeleteFunc(slices.Clone(o.Checks), func(c Check) bool { return c.OK })
}

// WriteTable writes the outcome as text.
func (o *Outcome) WriteTable(out io.Writer) error {
	s, err := o.section()
	if err != nil {
		return err
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0) // buffers until Flush, which returns any write error
	fmt.Fprintf(w, "%s: %s, %d rounds\n", o.Scenario, s.File.Title, o.Rounds)
	for _, row := range s.Rows() {
		fmt.Fprintln(w, strings.Join(row, "\t"))
	}
	for _, line := range slices.Concat(s.File.About, o.Workloads(), texts(s.Facts), texts(o.Checks), []string{""}) {
		fmt.Fprintln(w, line)
	}
	return w.Flush()
}

// WriteVerdicts writes the verdict on each scenario's main figure, and the caveats.
func (r *Results) WriteVerdicts(out io.Writer) error {
	sections, err := r.sections()
	if err != nil {
		return err
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "Verdicts, with the 95 % confidence interval of each factor:")
	for _, s := range sections {
		l := s.headlines()[0]
		for i, a := range l.Advantages {
			fmt.Fprintf(w, "  %s\t%v\t%s: %s %s, %s %s%s\n", s.Scenario, a, l.name(), a.Of, l.Values[0].mean(), a.Over, l.Values[i+1].mean(),
				s.warningKinds())
		}
	}
	for _, caveat := range r.caveats() {
		fmt.Fprintln(w, caveat)
	}
	return w.Flush()
}

func (s Spread) mean() string { return Spread{Rounds: min(s.Rounds, 1), Mean: s.Mean}.String() }

// warningKinds returns a short list of the warnings, to follow a verdict.
func (o *Outcome) warningKinds() (text string) {
	for _, c := range o.Checks {
		if short := fmt.Sprintf("; %s: %s", c.System, c.kind()); c.Warning && !strings.Contains(text, short) {
			text += short
		}
	}
	return text
}

// markdown keeps the text of users and brokers from becoming markup.
var markdown = strings.NewReplacer(`\`, `\\`, "|", `\|`, "<", `\<`, "[", `\[`, "*", `\*`, "`", "\\`", "\n", " ").Replace

func writeMarkdownTable(b *strings.Builder, rows [][]string) {
	for i, row := range rows {
		for _, cell := range row {
			b.WriteString(strings.TrimRight("| "+markdown(cell), " ") + " ")
		}
		if b.WriteString("|\n"); i == 0 {
			b.WriteString(strings.Repeat("|---", len(row)) + "|\n")
		}
	}
}

func writeMarkdownList(b *strings.Builder, items []string) {
	if len(items) > 0 {
		b.WriteByte('\n')
	}
	for _, item := range items {
		b.WriteString("* " + markdown(item) + "\n")
	}
}

// WriteMarkdown writes all results, as one table for each scenario.
func (r *Results) WriteMarkdown(out io.Writer) error {
	sections, err := r.sections()
	if err != nil {
		return err
	}
	var b strings.Builder
	b.WriteString(howToRead + "\n")
	for _, s := range sections {
		fmt.Fprintf(&b, "\n## %s\n\n%s; %d rounds of %v.\n\n", markdown(s.Scenario), markdown(s.File.Title), s.Rounds, s.Duration)
		writeMarkdownTable(&b, s.Rows())
		writeMarkdownList(&b, slices.Concat(s.Workloads(), texts(s.Facts), texts(s.Problems())))
	}
	_, err = io.WriteString(out, b.String())
	return err
}

// summaryRows returns a heading and a row for each headline, with a column for each system of any scenario.
func summaryRows(sections []section) [][]string {
	heading := []string{""}
	for _, s := range sections {
		for _, side := range s.Systems {
			if !slices.Contains(heading, side.Name) {
				heading = append(heading, side.Name)
			}
		}
	}
	rows := [][]string{append(heading, "verdict")}
	for _, s := range sections {
		for _, l := range s.headlines() {
			row := make([]string, len(heading), len(heading)+1)
			row[0] = l.Headline
			for i, side := range s.Systems {
				row[slices.Index(heading, side.Name)] = l.Values[i].mean()
			}
			verdicts := texts(l.Advantages)
			for i := 0; len(verdicts) > 1 && i < len(verdicts); i++ {
				verdicts[i] = "against " + l.Advantages[i].Over + ": " + verdicts[i]
			}
			rows = append(rows, append(row, cmp.Or(strings.Join(verdicts, "; "), noValue)))
		}
	}
	return rows
}

// WriteSummary writes the headlines as one table, followed by all faults and warnings, the caveats, and each
// system's durability.
func (r *Results) WriteSummary(out io.Writer) error {
	sections, err := r.sections()
	if err != nil {
		return err
	}
	var problems, durability []string
	for _, s := range sections {
		for _, c := range s.Problems() {
			problems = append(problems, s.Scenario+": "+c.String())
		}
		for _, f := range s.Facts {
			if text := f.Name + ": " + f.Durability; f.Durability != "" && !slices.Contains(durability, text) {
				durability = append(durability, text)
			}
		}
	}
	var b strings.Builder
	writeMarkdownTable(&b, summaryRows(sections))
	writeMarkdownList(&b, append(problems, r.caveats()...))
	if len(durability) > 0 {
		b.WriteString("\nAn acknowledged record is:\n")
		writeMarkdownList(&b, durability)
	}
	_, err = io.WriteString(out, b.String())
	return err
}
