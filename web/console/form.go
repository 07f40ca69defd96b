package console

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"kserver/client"
	"kserver/client/command"
	"kserver/internal/lazy"
	"kserver/web"
)

// form presents a kserver command as a page. The user fills in the fields, sees the plan that
// --dry-run would print, and confirms it to run the command. All validation and all messages thus come
// from the command.
type form struct {
	path    string // path of the page, for GET and POST
	section string
	command string // such as "topic alter"
	title   string // title while the field values are unknown
	named   string // title with {field} placeholders, used once the values are known
	subject string // field that names the resource; read-only if the URL sets it
	about   string // introduction above the fields
	fields  []field
	// line converts the input to flags and arguments.
	line func(in input) (flags, args []string)
	// check validates fields that depend on each other. It returns the invalid field and a message, or
	// "".
	check func(in input) (field, problem string)
	// direct skips to the plan if the URL already supplies all required fields.
	direct bool
	// final marks a change that cannot be undone: the user must retype the subject to confirm it.
	final bool
	// secret is the label of a value that the command reads from its input, such as a password. It is
	// entered on the plan page, so that no response ever contains it.
	secret string
	// next returns the page to show after the change.
	next func(in input) string
}

// fieldKind is the type of a field's input element.
type fieldKind string

const (
	textField   fieldKind = "text"
	numberField fieldKind = "number"
	linesField  fieldKind = "lines"  // several values, one per line
	choiceField fieldKind = "choice" // one of the options
	checksField fieldKind = "checks" // several of the options
	checkField  fieldKind = "check"  // yes or no
)

// field is an input field of a form.
type field struct {
	name     string // name in the form and in the URL; equal to the flag's name, if there is a flag
	label    string
	help     string
	kind     fieldKind // text if empty
	required bool
	options  []option
	// suggest returns values for autocompletion.
	suggest func(v *visit, in input) []string
}

// option is a value with its label.
type option struct{ Value, Name string }

// input holds the submitted values by field name.
type input url.Values

func (in input) get(name string) string { return url.Values(in).Get(name) }

// trim removes the white space around typed values. The values of a link stay exact: "ann " and "ann" are two users.
func (in input) trim() {
	for _, values := range in {
		for i := range values {
			values[i] = strings.TrimSpace(values[i])
		}
	}
}

// flags returns --name=value for each named field that is not empty.
func (in input) flags(names ...string) (flags []string) {
	for _, name := range names {
		if value := in.get(name); value != "" {
			flags = append(flags, "--"+name+"="+value)
		}
	}
	return flags
}

// numberLists is like flags for lists of numbers, which may be separated by commas or spaces.
func (in input) numberLists(names ...string) (flags []string) {
	for _, name := range names {
		if numbers := strings.Fields(strings.ReplaceAll(in.get(name), ",", " ")); len(numbers) > 0 {
			flags = append(flags, "--"+name+"="+strings.Join(numbers, ","))
		} else if in.get(name) != "" {
			flags = append(flags, in.flags(name)...) // only commas: let the command refuse them
		}
	}
	return flags
}

// switches returns --name for each named checkbox that is checked.
func (in input) switches(names ...string) (flags []string) {
	for _, name := range names {
		if in.get(name) != "" {
			flags = append(flags, "--"+name)
		}
	}
	return flags
}

// lines returns the non-empty lines of a field.
func (in input) lines(name string) (values []string) {
	for line := range strings.Lines(url.Values(in).Get(name)) {
		if line = strings.TrimSpace(line); line != "" {
			values = append(values, line)
		}
	}
	return values
}

// formPage is the data of form.html.
type formPage struct {
	Title, About, Path string
	Fields             []formField
	Problem            string // an error that belongs to no field
}

// formField is a field with its current value.
type formField struct {
	Name, Label, Help string
	Kind              fieldKind
	Value             string
	Options           []formOption
	Suggestions       []string
	Required          bool
	Fixed             bool // set by the URL, and read-only
	Problem           string
	Focus             bool
}

type formOption struct {
	option
	Chosen bool
}

// planPage is the data of plan.html.
type planPage struct {
	Title, Path string
	Parts       []planPart
	Digest      string // of the plan
	Outdated    bool   // the plan has changed since the user confirmed it
	Command     string
	Login       string // user name that the command needs
	Token       bool   // the user has no password, so the command needs a profile
	NeedsCA     bool   // the command uses TLS, and names no CA
	Values      []link // the input, resubmitted as hidden fields
	Problem     string // why the plan cannot be executed now
	Undoable    bool   // a backup can undo the change
	Type        string // text that the user must type to confirm
	Mistyped    bool
	Secret      string // the label of a secret to ask for
	NoSecret    bool
	Danger      bool
}

type planPart struct {
	Title    string
	Warnings []string
	Rows     []planRow
	More     int // number of omitted rows
	Notes    []string
	Losses   []command.Loss
	Undo     string
}

type planRow struct{ What, Note, Before, After string }

// maxPlanRows limits the rows shown for each part of a plan.
const maxPlanRows = 100

func planParts(plan command.Plan) (parts []planPart) {
	for _, p := range plan {
		title := strings.ToUpper(p.Title[:1]) + p.Title[1:] // the first word is not user input, so it is ASCII
		part := planPart{Title: title, Warnings: p.Warnings, Notes: p.Notes, Losses: p.Losses, Undo: p.Undo}
		part.More = max(0, len(p.Changes)-maxPlanRows)
		for _, c := range p.Changes[:min(len(p.Changes), maxPlanRows)] {
			row := planRow{What: c.What, Note: c.Note}
			row.Before, row.After = c.Values()
			part.Rows = append(part.Rows, row)
		}
		parts = append(parts, part)
	}
	return parts
}

var placeholder = lazy.Regexp(`\{[a-z-]+\}`)

// titleFor returns the title with the field values filled in, if all of them are known.
func (f *form) titleFor(in input) string {
	known := f.named != ""
	title := placeholder().ReplaceAllStringFunc(f.named, func(field string) string {
		value := in.get(strings.Trim(field, "{}"))
		known = known && value != ""
		return value
	})
	if !known {
		return f.title
	}
	return title
}

// show serves the form, filled in from the URL's query.
func (f *form) show(v *visit) error {
	in := input(v.form)
	if f.direct && f.incomplete(in) == nil {
		return f.propose(v, in)
	}
	return f.renderForm(v, in, nil)
}

// renderForm renders the form, with an error if inputErr is not nil.
func (f *form) renderForm(v *visit, in input, inputErr error) error {
	v.Title, v.section = f.titleFor(in), f.section
	page := formPage{Title: v.Title, About: f.about, Path: f.path}
	blamed, message := "", ""
	status := http.StatusOK
	if inputErr != nil {
		blamed, message = f.blame(inputErr)
		status = http.StatusUnprocessableEntity
	}
	if blamed == "" {
		page.Problem = message
	}
	for _, d := range f.fields {
		shown := formField{
			Name: d.name, Label: d.label, Help: d.help, Kind: d.kind, Value: url.Values(in).Get(d.name), Required: d.required,
		}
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
	if blamed == "" { // focus the first editable field
		if i := slices.IndexFunc(page.Fields, func(s formField) bool { return !s.Fixed }); i >= 0 && page.Problem == "" {
			page.Fields[i].Focus = true
		}
	}
	return v.handler.render(v, status, "form", page)
}

// missingField is the error for a field that lacks a valid value.
type missingField struct{ field, problem string }

func (m missingField) Error() string { return m.problem }

// incomplete returns an error for the first missing value, or nil.
func (f *form) incomplete(in input) error {
	for _, d := range f.fields {
		if d.required && in.get(d.name) == "" {
			return missingField{d.name, "This field is required."}
		}
		offered := slices.ContainsFunc(d.options, func(o option) bool { return o.Value == in.get(d.name) })
		if d.kind == choiceField && !offered { // a choice may become the name of a flag
			return missingField{d.name, "Choose one of the options."}
		}
	}
	if f.check != nil {
		if name, problem := f.check(in); name != "" {
			return missingField{name, problem}
		}
	}
	return nil
}

// errorFields maps Kafka errors to the fields that can cause them. The first field that a form has is
// used.
var errorFields = map[error][]string{
	kerr.InvalidTopicException:    {"topic"},
	kerr.TopicAlreadyExists:       {"topic"},
	kerr.UnknownTopicOrPartition:  {"topic"},
	kerr.InvalidPartitions:        {"partitions"},
	kerr.InvalidReplicationFactor: {"replicas"},
	kerr.InvalidConfig:            {"value", "config"},
}

var flagInMessage = lazy.Regexp(`--([a-z-]+)`)

// adviceInMessage matches a flag that a message advises, but not one in a whole command.
var adviceInMessage = lazy.Regexp(`(?:give|with) --[a-z-]+`)

// reword replaces the flags in a command's advice by the labels of their fields.
func (f *form) reword(message string) string {
	return adviceInMessage().ReplaceAllStringFunc(message, func(advice string) string {
		verb, name, _ := strings.Cut(advice, " --")
		if i := slices.IndexFunc(f.fields, func(d field) bool { return d.name == name }); i >= 0 {
			return strings.Replace(verb, "give", "use", 1) + " “" + f.fields[i].label + "”"
		}
		return advice
	})
}

// blame returns the field that an error belongs to, or "", and the message to show.
func (f *form) blame(err error) (name, message string) {
	has := func(name string) bool {
		return slices.ContainsFunc(f.fields, func(d field) bool { return d.name == name })
	}
	if empty, ok := errors.AsType[missingField](err); ok {
		return empty.field, err.Error()
	}
	message = errorMessage(err)
	for _, match := range flagInMessage().FindAllStringSubmatch(message, -1) {
		if has(match[1]) {
			if rest, found := strings.CutPrefix(message, match[0]); found { // the field's label replaces the flag name
				if _, reason, cut := strings.Cut(rest, ": "); cut {
					message = reason
				}
			}
			return match[1], f.reword(message)
		}
	}
	for cause, names := range errorFields {
		if i := slices.IndexFunc(names, has); errors.Is(err, cause) && i >= 0 {
			return names[i], message
		}
	}
	if failure, ok := errors.AsType[*client.Failure](err); ok && failure.Code == client.ExitUsage {
		for _, d := range slices.Backward(f.fields) { // the last field holds the value
			if d.kind != checkField {
				return d.name, message
			}
		}
	}
	return "", message
}

// errorMessage returns a command's own message for an error, or else the console's.
func errorMessage(err error) string {
	failure, worded := errors.AsType[*client.Failure](err)
	if worded && !errors.As(err, new(*command.Denied)) && !unreachable(err) {
		return forPage(failure)
	}
	return explain(err).message
}

// commandLine returns the command for the form's input.
func (f *form) commandLine(in input) command.Line {
	flags, args := f.line(in)
	return command.Line{Command: strings.Fields(f.command), Flags: flags, Args: args}
}

// audited describes the input for the audit log. It omits the values of settings, which may be secrets.
func (f *form) audited(in input) string {
	var words []string
	for _, d := range f.fields {
		if d.name != "value" && d.name != "config" && in.get(d.name) != "" {
			words = append(words, d.name+"="+strings.Join(in[d.name], ","))
		}
	}
	return strings.Join(words, " ")
}

// shellCommand formats a command line that reaches this cluster from a shell on this machine.
func (v *visit) shellCommand(line command.Line) string {
	if v.hasToken() { // only a profile can name the provider, and it has the addresses too
		line.Flags = append([]string{"--profile=NAME"}, line.Flags...)
		return line.String()
	}
	to := v.handler.cluster
	var where []string
	if seeds := strings.Join(to.Seeds, ","); seeds != client.DefaultBootstrap {
		where = append(where, "--bootstrap-server="+seeds)
	}
	where = append(where, to.TLSFlags...)
	if to.Mechanism != "" {
		where = append(where, "--sasl="+strings.ToLower(cmp.Or(v.caller.Mechanism, to.Mechanism)))
	}
	line.Flags = append(where, line.Flags...)
	return line.String()
}

func (v *visit) hasToken() bool { return v.caller.Mechanism == web.TokenMechanism }

// send handles a submitted form: it shows the plan, and runs the command once the plan is confirmed.
func (f *form) send(v *visit) error {
	in := input(v.PostForm)
	if in.get("step") == "edit" {
		return f.renderForm(v, in, nil)
	}
	if in.get("step") == "" {
		in.trim()
	}
	if err := f.incomplete(in); err != nil {
		return f.renderForm(v, in, err)
	}
	return f.propose(v, in)
}

// propose shows the plan, and runs the command if the user has confirmed exactly this plan.
func (f *form) propose(v *visit, in input) error {
	v.Title, v.section = f.titleFor(in), f.section
	commands, target := v.handler.commands, command.Target{Client: v.cluster.Client, User: v.user, Timeout: viewTimeout}
	line := f.commandLine(in)
	plan, err := commands.Plan(v.ctx, target, line)
	v.auditDenial(err)
	if len(plan) == 0 && err != nil {
		return f.renderForm(v, in, err)
	}
	page := planPage{
		Title: v.Title, Path: f.path, Parts: planParts(plan), Digest: plan.Digest(), Command: v.shellCommand(line), Login: v.user,
		Token:  v.hasToken(),
		Secret: f.secret,
	}
	page.Danger = f.final || slices.ContainsFunc(plan, func(p command.PlanPart) bool { return len(p.Losses)+len(p.Warnings) > 0 })
	page.NeedsCA = slices.Equal(v.handler.cluster.TLSFlags, []string{"--tls"})
	for _, d := range f.fields {
		for _, value := range in[d.name] {
			page.Values = append(page.Values, link{d.name, value})
		}
	}
	if f.final {
		page.Type = in.get(f.subject)
		page.Undoable = slices.ContainsFunc(plan, func(p command.PlanPart) bool { return p.Undo != "" })
	}
	if err != nil {
		page.Problem = f.reword(errorMessage(err))
		return v.handler.render(v, http.StatusConflict, "plan", page)
	}
	if v.Method != http.MethodPost || in.get("step") != "do" {
		return v.handler.render(v, http.StatusOK, "plan", page)
	}
	secret := url.Values(in).Get("secret")
	page.Outdated = in.get("plan") != page.Digest
	page.Mistyped = page.Type != "" && strings.TrimSpace(in.get("typed")) != strings.TrimSpace(page.Type)
	page.NoSecret = f.secret != "" && secret == ""
	if page.Outdated || page.Mistyped || page.NoSecret {
		return v.handler.render(v, http.StatusUnprocessableEntity, "plan", page)
	}
	_, err = commands.Run(v.ctx, target, line, secret+"\n")
	v.handler.gate.Changed(v.caller, f.command, f.audited(in), err)
	if err != nil {
		return f.renderForm(v, in, err)
	}
	return v.done(f.next(in), fmt.Sprintf("Done: %s.", v.Title))
}
