package comparison

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"kserver/cmd/kbench/internal/report"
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

// section reads the scenario as it was when the outcome was measured, and computes its lines.
func (o *Outcome) section() (section, error) {
	file, err := scenario.Parse(o.Scenario, o.Text)
	if err != nil {
		return section{}, fmt.Errorf("scenario %s: %w", o.Scenario, err)
	}
	if err := checkFigures(file); err != nil {
		return section{}, err
	}
	return section{o, file, o.lines(file), o.facts()}, nil
}

// sections are the outcomes of a directory of results.
type sections []section

func (r *Results) sections() (all sections, _ error) {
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
// system, one for each pair that is compared, and one for the targets.
func (s section) Rows() [][]string {
	heading := []string{""}
	for _, side := range s.Systems {
		heading = append(heading, side.Name)
	}
	for _, pair := range s.pairs() {
		heading = append(heading, s.Systems[pair[0]].Name+" against "+s.Systems[pair[1]].Name)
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
	rows := append([][]string{{fmt.Sprintf("%s: %s, %d rounds", o.Scenario, s.File.Title, o.Rounds)}}, s.Rows()...)
	for _, line := range slices.Concat(s.File.About, o.Workloads(), texts(s.Facts), texts(o.Checks), []string{""}) {
		rows = append(rows, []string{line})
	}
	return report.WriteRows(out, rows)
}

// WriteVerdicts writes the verdict on each scenario's main figure, and the caveats.
func (r *Results) WriteVerdicts(out io.Writer) error {
	all, err := r.sections()
	if err != nil {
		return err
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "Verdicts, with the 95 % confidence interval of each factor:")
	for _, s := range all {
		l := s.headlines()[0]
		for _, a := range l.Advantages {
			fmt.Fprintf(w, "  %s\t%v\t%s: %s %s, %s %s%s\n", s.Scenario, a, l.name(), a.Of, l.rounds[a.Of].spread().mean(),
				a.Over, l.rounds[a.Over].spread().mean(), s.warningKinds())
		}
	}
	for _, caveat := range all.caveats() {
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

func writeMarkdownTable(b *bytes.Buffer, rows [][]string) {
	for i, row := range rows {
		for _, cell := range row {
			b.WriteString(strings.TrimRight("| "+markdown(cell), " ") + " ")
		}
		if b.WriteString("|\n"); i == 0 {
			b.WriteString(strings.Repeat("|---", len(row)) + "|\n")
		}
	}
}

func writeMarkdownList(b *bytes.Buffer, items []string) {
	if len(items) > 0 {
		b.WriteByte('\n')
	}
	for _, item := range items {
		b.WriteString("* " + markdown(item) + "\n")
	}
}

// diskLimit returns what bounds a synced throughput, if that was measured.
func (o *Outcome) diskLimit() []string {
	if o.Limits == nil {
		return nil
	}
	return []string{fmt.Sprintf("the disk's own limit: %s MB/s in synced appends of 1 MiB", number(o.Limits.SyncedBytes*perMB))}
}

// tables returns all results in Markdown, as one table for each scenario.
func (all sections) tables() []byte {
	var b bytes.Buffer
	b.WriteString(howToRead + "\n")
	for _, s := range all {
		fmt.Fprintf(&b, "\n## %s\n\n%s; %d rounds of %v.\n\n", markdown(s.Scenario), markdown(s.File.Title), s.Rounds, s.Duration)
		writeMarkdownTable(&b, s.Rows())
		writeMarkdownList(&b, slices.Concat(s.Workloads(), s.diskLimit(), texts(s.Facts), texts(s.Problems())))
	}
	return b.Bytes()
}

// summaryRows returns a heading and a row for each headline, with a column for each system of any scenario.
func (all sections) summaryRows() [][]string {
	heading := []string{""}
	for _, s := range all {
		for _, side := range s.Systems {
			if !slices.Contains(heading, side.Name) {
				heading = append(heading, side.Name)
			}
		}
	}
	rows := [][]string{append(heading, "verdict")}
	for _, s := range all {
		for _, l := range s.headlines() {
			row := make([]string, len(heading), len(heading)+1)
			row[0] = l.Headline
			for i, side := range s.Systems {
				row[slices.Index(heading, side.Name)] = l.Values[i].mean()
			}
			verdicts := texts(l.Advantages)
			for i := 0; len(verdicts) > 1 && i < len(verdicts); i++ {
				a := l.Advantages[i]
				verdicts[i] = "against " + a.Over + ": " + verdicts[i]
				if a.Of != s.Systems[0].Name {
					verdicts[i] = a.Of + " " + verdicts[i]
				}
			}
			rows = append(rows, append(row, cmp.Or(strings.Join(verdicts, "; "), noValue)))
		}
	}
	return rows
}

// summary returns the headlines as one table in Markdown, followed by all faults and warnings, the caveats, and each
// system's durability.
func (all sections) summary() []byte {
	var problems, durability []string
	for _, s := range all {
		for _, c := range s.Problems() {
			problems = append(problems, s.Scenario+": "+c.String())
		}
		for _, f := range s.Facts {
			if text := f.Name + ": " + f.Durability; f.Durability != "" && !slices.Contains(durability, text) {
				durability = append(durability, text)
			}
		}
	}
	var b bytes.Buffer
	writeMarkdownTable(&b, all.summaryRows())
	writeMarkdownList(&b, append(problems, all.caveats()...))
	if len(durability) > 0 {
		b.WriteString("\nAn acknowledged record is:\n")
		writeMarkdownList(&b, durability)
	}
	return b.Bytes()
}
