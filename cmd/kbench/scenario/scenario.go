package scenario

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"kserver/cmd/kbench/traffic"
	"kserver/internal/textfile"
)

// Extension is the file extension of scenarios. The rest of the file name is the scenario's name.
const Extension = ".scenario"

// ErrExtension is returned for a file with another extension.
var ErrExtension = errors.New("the name of a scenario file must end in " + Extension)

// maxLines bounds a file.
const maxLines = 1000

// Scenario is one file.
type Scenario struct {
	Name    string
	Title   string
	About   []string
	Systems []string
	Least   time.Duration // minimum duration of a measured run; 0 for none
	// Temporary means that the default topic has a new name, and is deleted at the end.
	Temporary bool
	// Traffic is the recorded traffic that the commands e2e and capacity generate, or empty.
	Traffic traffic.Traffic
	Setup   []Command
	Runs    []Run
	Shows   []Show
	Text    string // of the file
}

// Command is a command's name and its arguments.
type Command []string

// Name is the command's first word.
func (c Command) Name() string { return c[0] }

// ForRound returns the command with {round} replaced.
func (c Command) ForRound(round int) Command {
	return strings.Fields(strings.ReplaceAll(c.String(), "{round}", strconv.Itoa(round)))
}

// String returns the command as it is written.
func (c Command) String() string { return strings.Join(c, " ") }

// HasRetention reports whether the command limits the size of its topic.
func (c Command) HasRetention() bool { return strings.Contains(c.String(), "retention.bytes=") }

// TopicNames returns the topics of a command with --topic name and --topics n.
func TopicNames(name string, n int) (names []string) {
	if n == 1 {
		return []string{name}
	}
	for i := range n {
		names = append(names, fmt.Sprint(name, "-", i))
	}
	return names
}

// Run is a measured run, with the runs that are concurrent to it.
type Run struct {
	Name    string
	Command Command
	Evict   bool // drop the system's files from the page cache before it
	Beside  []Run
}

// Ref names a figure of a run.
type Ref struct {
	Figure, Run string
}

// Show is one line of the result.
type Show struct {
	Of  Ref
	Per *Ref // the divisor of Of; nil if the line is not a ratio
	// Headline is the line's name in the summary of many scenarios; empty for lines that are not in it.
	Headline string
	Targets  []Target
}

// Target is the goal for a line of the result.
type Target struct {
	System string
	Base   string // the system whose figure divides that of System; empty for no ratio
	Op     string
	Value  float64
}

// Met reports whether v meets the target.
func (t Target) Met(v float64) bool {
	return map[string]bool{"<": v < t.Value, "<=": v <= t.Value, ">": v > t.Value, ">=": v >= t.Value}[t.Op]
}

// String returns the target as it is written.
func (t Target) String() string {
	of := t.System
	if t.Base != "" {
		of += "/" + t.Base
	}
	return of + " " + t.Op + " " + strconv.FormatFloat(t.Value, 'g', -1, 64)
}

// RunNames returns the names of all runs, including concurrent ones, in file order.
func (s *Scenario) RunNames() []string {
	var names []string
	for _, r := range s.Runs {
		names = append(names, r.Name)
		for _, b := range r.Beside {
			names = append(names, b.Name)
		}
	}
	return names
}

// Commands returns the commands of the setup and of all runs.
func (s *Scenario) Commands() []Command {
	commands := slices.Clone(s.Setup)
	for _, r := range s.Runs {
		commands = append(commands, r.Command)
		for _, b := range r.Beside {
			commands = append(commands, b.Command)
		}
	}
	return commands
}

// TrafficFlag is the flag that passes a line of Traffic to a command.
const TrafficFlag = "traffic"

// Replays reports whether a command generates the scenario's recorded traffic.
func (s *Scenario) Replays(c Command) bool {
	return len(s.Traffic) > 0 && (c.Name() == "e2e" || c.Name() == "capacity")
}

// Gaps returns the lines of About in which a recording says what it lacks.
func (s *Scenario) Gaps() []string {
	return slices.DeleteFunc(slices.Clone(s.About), func(line string) bool { return len(s.Traffic) == 0 || !strings.HasPrefix(line, "Not ") })
}

// WithoutTargets returns a copy of the scenario without targets, which are specific to its author's system.
func (s *Scenario) WithoutTargets() *Scenario {
	w := *s
	w.Text = strings.Join(slices.DeleteFunc(strings.SplitAfter(s.Text, "\n"), func(line string) bool {
		return strings.HasPrefix(strings.TrimSpace(line), "target ")
	}), "")
	w.Shows = slices.Clone(s.Shows)
	for i := range w.Shows {
		w.Shows[i].Targets = nil
	}
	return &w
}

// IsFile reports whether a name has the Extension, in any case.
func IsFile(name string) bool { return strings.EqualFold(filepath.Ext(name), Extension) }

// Read reads the named file.
func Read(file string) (*Scenario, error) {
	if !IsFile(file) {
		return nil, fmt.Errorf("%s: %w", file, ErrExtension)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	s, err := Parse(strings.TrimSuffix(filepath.Base(file), filepath.Ext(file)), string(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return s, nil
}

// Parse reads the text of the scenario called name. All mistakes are reported together, each with its line.
func Parse(name, text string) (*Scenario, error) {
	text = textfile.Decode(text)
	p := parser{s: &Scenario{Name: name, Text: text}}
	lines := strings.Split(text, "\n")
	if len(lines) > maxLines {
		return nil, fmt.Errorf("the file has %d lines, more than %d", len(lines), maxLines)
	}
	for i, line := range lines {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		if err := p.line(line); err != nil {
			p.errs = append(p.errs, fmt.Errorf("line %d: %w", i+1, err))
		}
	}
	p.finish()
	if err := errors.Join(p.errs...); err != nil {
		return nil, err
	}
	return p.s, nil
}

// parser holds the state of parsing one file.
type parser struct {
	s     *Scenario
	evict bool // an evict directive is waiting for the next run
	errs  []error
}

func (p *parser) line(line string) error {
	word := strings.Fields(line)[0]
	rest := strings.TrimSpace(line[len(word):])
	if flag := map[string]*bool{"evict": &p.evict, "temporary": &p.s.Temporary}[word]; flag != nil {
		if rest != "" {
			return fmt.Errorf("%s takes no arguments", word)
		}
		*flag = true
		return nil
	}
	if rest == "" {
		return fmt.Errorf("%q needs an argument", word)
	}
	words := strings.Fields(rest)
	switch word {
	case "title":
		if p.s.Title != "" {
			return errors.New("duplicate title")
		}
		p.s.Title = rest
	case "about":
		p.s.About = append(p.s.About, rest)
	case "systems":
		p.s.Systems = append(p.s.Systems, words...)
	case "least":
		least, err := time.ParseDuration(rest)
		if err != nil || least <= 0 || p.s.Least > 0 {
			return fmt.Errorf("least %s: give one duration, such as 30s", rest)
		}
		p.s.Least = least
	case traffic.TopicsLine, traffic.ProducersLine:
		return p.s.Traffic.Add(strings.Fields(line))
	case "setup":
		p.s.Setup = append(p.s.Setup, words)
	case "run", "beside":
		return p.run(words, word == "beside")
	case "show":
		return p.show(words)
	case "headline", "target":
		if len(p.s.Shows) == 0 {
			return fmt.Errorf("%s must follow a show directive", word)
		}
		last := &p.s.Shows[len(p.s.Shows)-1]
		if word == "target" {
			return last.addTarget(words)
		}
		if last.Headline != "" {
			return errors.New("duplicate headline")
		}
		last.Headline = rest
	default:
		return fmt.Errorf("unknown directive %q", word)
	}
	return nil
}

// run reads the name and the command of a run, which may be concurrent to the last one.
func (p *parser) run(words []string, beside bool) error {
	r := Run{Name: words[0], Command: words[1:]}
	switch {
	case beside && len(p.s.Runs) == 0:
		return errors.New("beside must follow a run directive")
	case len(r.Command) == 0:
		return fmt.Errorf("run %s has no command", r.Name)
	case slices.Contains(p.s.RunNames(), r.Name):
		return fmt.Errorf("duplicate run %s", r.Name)
	case beside:
		last := &p.s.Runs[len(p.s.Runs)-1]
		last.Beside = append(last.Beside, r)
	default:
		r.Evict, p.evict = p.evict, false
		p.s.Runs = append(p.s.Runs, r)
	}
	return nil
}

func (p *parser) show(words []string) error {
	var show Show
	switch {
	case len(words) == 1:
	case len(words) == 3 && words[1] == "/":
		per, err := p.ref(words[2])
		if err != nil {
			return err
		}
		show.Per = &per
	default:
		return fmt.Errorf("show %s: want FIGURE[@RUN] or FIGURE[@RUN] / FIGURE[@RUN]", strings.Join(words, " "))
	}
	var err error
	if show.Of, err = p.ref(words[0]); err != nil {
		return err
	}
	p.s.Shows = append(p.s.Shows, show)
	return nil
}

// ref reads FIGURE or FIGURE@RUN. The run may be left out when there is only one before it.
func (p *parser) ref(word string) (Ref, error) {
	figure, run, named := strings.Cut(word, "@")
	runs := p.s.RunNames()
	if !named {
		if len(runs) != 1 {
			return Ref{}, fmt.Errorf("%s: add @RUN to select one of the %d runs", word, len(runs))
		}
		run = runs[0]
	}
	if !slices.Contains(runs, run) {
		return Ref{}, fmt.Errorf("%s: run %q is not defined before this line", word, run)
	}
	if figure == "" {
		return Ref{}, fmt.Errorf("%s names no figure", word)
	}
	return Ref{Figure: figure, Run: run}, nil
}

func (s *Show) addTarget(words []string) error {
	if len(words) != 3 {
		return fmt.Errorf("target %s: want SYSTEM[/SYSTEM] OP NUMBER", strings.Join(words, " "))
	}
	t := Target{Op: words[1]}
	t.System, t.Base, _ = strings.Cut(words[0], "/")
	if !slices.Contains([]string{"<", "<=", ">", ">="}, t.Op) {
		return fmt.Errorf("target: %q is not one of < <= > >=", t.Op)
	}
	var err error
	if t.Value, err = strconv.ParseFloat(words[2], 64); err != nil || !(t.Value > 0) {
		return fmt.Errorf("target: %q is not a positive number", words[2])
	}
	s.Targets = append(s.Targets, t)
	return nil
}

// finish does the checks that need the whole file.
func (p *parser) finish() {
	rule := func(ok bool, format string, args ...any) {
		if !ok {
			p.errs = append(p.errs, fmt.Errorf(format, args...))
		}
	}
	s := p.s
	rule(s.Title != "", "no title")
	rule(len(s.Runs) > 0, "no run")
	rule(len(s.Shows) > 0, "nothing to show")
	rule(len(s.Traffic) == 0 || s.Traffic.Totals().Rate > 0, "the topics have no producers")
	rule(len(s.Traffic) == 0 || slices.ContainsFunc(s.Commands(), s.Replays), "the topics need a run of e2e or capacity")
	rule(!p.evict, "evict must be followed by a run")
	for i, name := range s.Systems {
		rule(!slices.Contains(s.Systems[:i], name), "system %s is named twice", name)
	}
	for _, show := range s.Shows {
		for _, t := range show.Targets {
			rule(slices.Contains(s.Systems, t.System), "target %v: no system %s", t, t.System)
			rule(t.Base == "" || slices.Contains(s.Systems, t.Base), "target %v: no system %s", t, t.Base)
		}
	}
}
