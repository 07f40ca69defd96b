package console

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"kserver/client/command"
	"kserver/internal/lazy"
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
	textField    fieldKind = "text"
	numberField  fieldKind = "number"  // a whole number of 0 or more
	numbersField fieldKind = "numbers" // several, separated by commas or spaces
	linesField   fieldKind = "lines"   // several values, one per line
	choiceField  fieldKind = "choice"  // one of the options
	checksField  fieldKind = "checks"  // several of the options
	checkField   fieldKind = "check"   // yes or no
)

// field is an input field of a form.
type field struct {
	name     string // name in the form and in the URL; equal to the flag's name, if there is a flag
	label    string
	help     string
	kind     fieldKind // text if empty
	required bool
	exact    bool // a name that may begin or end with white space: "ann " and "ann" are two users
	private  bool // may hold a secret, such as the value of a setting
	options  []option
	// suggest returns values for autocompletion.
	suggest func(v *visit, in input) []string
}

func (d field) offers(value string) bool {
	return slices.ContainsFunc(d.options, func(o option) bool { return o.Value == value })
}

// option is a value with its label.
type option struct{ Value, Name string }

// formPage is the data of form.html.
type formPage struct {
	Title, About, Path string
	Fields             []formField
	Problem            string   // an error that belongs to no field
	Warnings           []string // may explain the error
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

// shownOptions adds to a field's options the values that it does not offer, which a browser would replace or drop.
func (d field) shownOptions(values []string) (shown []formOption) {
	if d.options == nil {
		return nil
	}
	for _, o := range d.options {
		shown = append(shown, formOption{o, slices.Contains(values, o.Value)})
	}
	for _, value := range values {
		if value != "" && !d.offers(value) {
			shown = append(shown, formOption{option{value, value}, true})
		}
	}
	return shown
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
	err := f.dropUnfit(in)
	v.Title = f.titleFor(in)
	if err == nil && f.direct && f.validate(in) == nil {
		return f.preview(v, in, false)
	}
	return f.renderForm(v, in, err)
}

// renderForm renders the form, with an error if inputErr is not nil.
func (f *form) renderForm(v *visit, in input, inputErr error) error {
	page := formPage{Title: v.Title, About: f.about, Path: f.path}
	blamed, message := "", ""
	status := http.StatusOK
	if inputErr != nil {
		blamed, message = f.blame(inputErr)
		status, page.Warnings = formStatus(inputErr, http.StatusUnprocessableEntity), f.spaceWarnings(in)
	}
	if blamed == "" {
		page.Problem = message
	}
	for _, d := range f.fields {
		shown := formField{
			Name: d.name, Label: d.label, Help: d.help, Kind: cmp.Or(d.kind, textField), Value: in.get(d.name), Required: d.required,
			Options: d.shownOptions(in[d.name]),
		}
		shown.Fixed = d.name == f.subject && v.Method == http.MethodGet && shown.Value != ""
		if d.name == blamed {
			shown.Problem, shown.Focus = message, true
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

// publicFields returns the names of the fields that may appear in a log or a URL.
func (f *form) publicFields() (names []string) {
	for _, d := range f.fields {
		if !d.private {
			names = append(names, d.name)
		}
	}
	return names
}

// commandLine returns the command for the form's input.
func (f *form) commandLine(in input) command.Line {
	flags, args := f.line(in)
	return command.Line{Command: strings.Fields(f.command), Flags: flags, Args: args}
}

// send handles a submitted form: it shows the plan, and runs the command once the plan is confirmed.
func (f *form) send(v *visit) error {
	in := input(v.PostForm)
	step := in.get("step") // the button of the plan's page
	if step == "" {
		f.trim(in)
	}
	v.Title = f.titleFor(in)
	if step == "edit" {
		return f.renderForm(v, in, nil)
	}
	if err := f.validate(in); err != nil {
		return f.renderForm(v, in, err)
	}
	if step == "do" {
		return f.confirm(v, in)
	}
	return f.preview(v, in, false)
}
