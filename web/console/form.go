package console

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"kserver/client"
	"kserver/client/command"
)

// form is a command of the command line as a page. Its fields are filled in first. Then the page shows what the command's
// --dry-run says, and a second click runs the command. So everything is checked, refused and worded in one place, package cli.
type form struct {
	path    string // of the page; the form is sent there, too
	section string
	command string // such as "topic alter"
	title   string // what it does
	named   string // the same with the values of fields, as {field}, once they are known
	subject string // the field that names what it is about, if the page before gives it
	about   string // what one should know before, in a few sentences
	fields  []field
	// line makes flags and arguments out of what was filled in.
	line func(in input) (flags, args []string)
	// check finds what is missing in fields that depend on each other: the field and a sentence, or "".
	check func(in input) (field, problem string)
	// direct is for forms that the page before can fill in: it leads to the plan at once.
	direct bool
	// final is for what cannot be undone: the value of the subject has to be typed again.
	final bool
	// secret is the label of a text that the command reads, such as a password. It is asked for beside the plan, so that no
	// page has it.
	secret string
	// next is the page that follows.
	next func(in input) string
}

// fieldKind is how a field looks.
type fieldKind string

const (
	textField   fieldKind = "text"
	numberField fieldKind = "number"
	linesField  fieldKind = "lines"  // several values, each in a line
	choiceField fieldKind = "choice" // one of the options
	checksField fieldKind = "checks" // several of the options
	checkField  fieldKind = "check"  // yes or no
)

// field is a value to fill in.
type field struct {
	name     string // in the form and in its address; the same as the flag's, if there is one
	label    string
	help     string
	kind     fieldKind // text if empty
	required bool
	options  []option
	// suggest proposes values.
	suggest func(v *visit, in input) []string
}

// option is a value with its name for people.
type option struct{ Value, Name string }

// input is what was filled in, by the names of the fields.
type input url.Values

func (in input) get(name string) string { return strings.TrimSpace(url.Values(in).Get(name)) }

// flags are those of the command that are named like fields. A field without a value is left out.
func (in input) flags(names ...string) (flags []string) {
	for _, name := range names {
		if value := in.get(name); value != "" {
			flags = append(flags, "--"+name+"="+value)
		}
	}
	return flags
}

// switches are flags without a value, for the boxes that are ticked.
func (in input) switches(names ...string) (flags []string) {
	for _, name := range names {
		if in.get(name) != "" {
			flags = append(flags, "--"+name)
		}
	}
	return flags
}

// lines are the values of a field that has one in each line.
func (in input) lines(name string) (values []string) {
	for line := range strings.Lines(url.Values(in).Get(name)) {
		if line = strings.TrimSpace(line); line != "" {
			values = append(values, line)
		}
	}
	return values
}

// formPage is a form as form.html shows it.
type formPage struct {
	Title, About, Path string
	Fields             []formField
	Problem            string // that no field is to blame for
}

// formField is a field with what was filled in.
type formField struct {
	Name, Label, Help string
	Kind              fieldKind
	Value             string
	Options           []formOption
	Suggestions       []string
	Required          bool
	Fixed             bool // given by the page before
	Problem           string
	Focus             bool
}

type formOption struct {
	option
	Chosen bool
}

// planPage is a plan as plan.html shows it.
type planPage struct {
	Title, Path string
	Parts       []planPart
	Digest      string // of the plan
	Outdated    bool   // it replaces one that was confirmed
	Command     string
	Login       string // the user whom the command has to log in as
	Values      []link // what was filled in, to be sent again
	Problem     string // why it cannot be done now
	Type        string // what has to be typed
	Mistyped    bool
	Secret      string // the label of a secret to ask for
	NoSecret    bool
	Danger      bool
}

type planPart struct {
	Title string
	Rows  []planRow
	More  int // rows that are left out
	Notes []string
}

type planRow struct{ What, Note, Before, After string }

// maxPlanRows bounds the rows of each part of a plan. The move of a thousand partitions says no more than that of a hundred.
const maxPlanRows = 100

func planParts(plan command.Plan) (parts []planPart) {
	for _, p := range plan {
		title := strings.ToUpper(p.Title[:1]) + p.Title[1:] // it begins with a word of ours
		part := planPart{Title: title, Notes: p.Notes, More: max(0, len(p.Changes)-maxPlanRows)}
		for _, c := range p.Changes[:min(len(p.Changes), maxPlanRows)] {
			row := planRow{What: c.What, Note: c.Note}
			row.Before, row.After = c.Values()
			part.Rows = append(part.Rows, row)
		}
		parts = append(parts, part)
	}
	return parts
}

var placeholder = regexp.MustCompile(`\{[a-z-]+\}`)

// titleFor is the title with the names of what the form is about, if they are known.
func (f *form) titleFor(in input) string {
	known := f.named != ""
	title := placeholder.ReplaceAllStringFunc(f.named, func(field string) string {
		value := in.get(strings.Trim(field, "{}"))
		known = known && value != ""
		return value
	})
	if !known {
		return f.title
	}
	return title
}

// show answers with the form. What its address says is filled in.
func (f *form) show(v *visit) error {
	in := input(v.form)
	if f.direct && f.incomplete(in) == nil {
		return f.propose(v, in)
	}
	return f.ask(v, in, nil)
}

// ask answers with the form, and with what is wrong.
func (f *form) ask(v *visit, in input, wrong error) error {
	v.Title, v.section = f.titleFor(in), f.section
	page := formPage{Title: v.Title, About: f.about, Path: f.path}
	blamed, message := "", ""
	status := http.StatusOK
	if wrong != nil {
		blamed, message = f.blame(wrong)
		status = http.StatusUnprocessableEntity
	}
	if blamed == "" {
		page.Problem = message
	}
	for _, d := range f.fields {
		shown := formField{Name: d.name, Label: d.label, Help: d.help, Kind: d.kind, Value: url.Values(in).Get(d.name), Required: d.required}
		if shown.Kind == "" {
			shown.Kind = textField
		}
		shown.Fixed = d.name == f.subject && v.Method == http.MethodGet && shown.Value != ""
		if d.name == blamed {
			shown.Problem, shown.Focus = message, true
		}
		for _, o := range d.options {
			shown.Options = append(shown.Options, formOption{o, slices.Contains(in[d.name], o.Value)})
		}
		if d.suggest != nil {
			shown.Suggestions = d.suggest(v, in)
		}
		page.Fields = append(page.Fields, shown)
	}
	if blamed == "" { // begin where something is to be filled in
		if i := slices.IndexFunc(page.Fields, func(s formField) bool { return !s.Fixed }); i >= 0 && page.Problem == "" {
			page.Fields[i].Focus = true
		}
	}
	return v.handler.render(v, status, "form", page)
}

// missing is the error for a field that has to be filled in.
type missing struct{ field, problem string }

func (m missing) Error() string { return m.problem }

// incomplete returns the first thing that is missing, or nil.
func (f *form) incomplete(in input) error {
	for _, d := range f.fields {
		if d.required && in.get(d.name) == "" {
			return missing{d.name, "Please fill this in."}
		}
	}
	if f.check != nil {
		if name, problem := f.check(in); name != "" {
			return missing{name, problem}
		}
	}
	return nil
}

// causes are the fields to blame for errors of Kafka, the first one that a form has.
var causes = map[error][]string{
	kerr.InvalidTopicException:    {"topic"},
	kerr.TopicAlreadyExists:       {"topic"},
	kerr.UnknownTopicOrPartition:  {"topic"},
	kerr.InvalidPartitions:        {"partitions"},
	kerr.InvalidReplicationFactor: {"replicas"},
	kerr.InvalidConfig:            {"value", "config"},
}

var flagInMessage = regexp.MustCompile(`--([a-z-]+)`)

// blame finds the field that an error is about, "" for none, and words the error for it.
func (f *form) blame(err error) (name, message string) {
	has := func(name string) bool {
		return slices.ContainsFunc(f.fields, func(d field) bool { return d.name == name })
	}
	if empty, ok := errors.AsType[missing](err); ok {
		return empty.field, err.Error()
	}
	message = inWords(err)
	for _, match := range flagInMessage.FindAllStringSubmatch(message, -1) {
		if has(match[1]) {
			if rest, found := strings.CutPrefix(message, match[0]); found { // the field says it
				if _, reason, cut := strings.Cut(rest, ": "); cut {
					message = reason
				}
			}
			return match[1], message
		}
	}
	for cause, names := range causes {
		if i := slices.IndexFunc(names, has); errors.Is(err, cause) && i >= 0 {
			return names[i], message
		}
	}
	if failure, ok := errors.AsType[*client.Failure](err); ok && failure.Code == client.ExitUsage {
		return f.fields[len(f.fields)-1].name, message // the value, after what it is for
	}
	return "", message
}

// inWords is what a command says about an error, which holds for the form as well.
func inWords(err error) string {
	if failure, ok := errors.AsType[*client.Failure](err); ok {
		return failure.Error()
	}
	return explain(err).message
}

// commandLine is the command that the form stands for, as it was filled in.
func (f *form) commandLine(in input) command.Line {
	flags, args := f.line(in)
	return command.Line{Command: strings.Fields(f.command), Flags: flags, Args: args}
}

// pasted is a command line that reaches this cluster from a shell on this machine.
func (v *visit) pasted(line command.Line) string {
	to := v.handler.cluster
	var where []string
	if seeds := strings.Join(to.Seeds, ","); seeds != client.DefaultBootstrap {
		where = append(where, "--bootstrap-server="+seeds)
	}
	if to.Mechanism != "" {
		where = append(where, "--sasl="+strings.ToLower(to.Mechanism))
	}
	line.Flags = append(where, line.Flags...)
	return line.String()
}

// send takes the form: it shows the plan first, and runs the command when the plan is confirmed.
func (f *form) send(v *visit) error {
	in := input(v.PostForm)
	if in.get("step") == "edit" {
		return f.ask(v, in, nil)
	}
	if err := f.incomplete(in); err != nil {
		return f.ask(v, in, err)
	}
	return f.propose(v, in)
}

// propose shows the plan, and runs the command if just this plan is confirmed.
func (f *form) propose(v *visit, in input) error {
	v.Title, v.section = f.titleFor(in), f.section
	commands, target := v.handler.commands, command.Target{Client: v.cluster.Client, Timeout: viewTimeout}
	line := f.commandLine(in)
	plan, err := commands.Plan(v.ctx, target, line)
	if len(plan) == 0 && err != nil {
		return f.ask(v, in, err)
	}
	page := planPage{Title: v.Title, Path: f.path, Parts: planParts(plan), Digest: plan.Digest(), Command: v.pasted(line), Login: v.user, Secret: f.secret, Danger: f.final}
	for _, d := range f.fields {
		for _, value := range in[d.name] {
			page.Values = append(page.Values, link{d.name, value})
		}
	}
	if f.final {
		page.Type = in.get(f.subject)
	}
	if err != nil {
		page.Problem = inWords(err)
		return v.handler.render(v, http.StatusConflict, "plan", page)
	}
	if v.Method != http.MethodPost || in.get("step") != "do" {
		return v.handler.render(v, http.StatusOK, "plan", page)
	}
	secret := url.Values(in).Get("secret")
	page.Outdated = in.get("plan") != page.Digest
	page.Mistyped = page.Type != "" && in.get("typed") != page.Type
	page.NoSecret = f.secret != "" && secret == ""
	if page.Outdated || page.Mistyped || page.NoSecret {
		return v.handler.render(v, http.StatusUnprocessableEntity, "plan", page)
	}
	if _, err := commands.Run(v.ctx, target, line, secret+"\n"); err != nil {
		return f.ask(v, in, err)
	}
	return v.done(f.next(in), fmt.Sprintf("Done: %s.", v.Title))
}
