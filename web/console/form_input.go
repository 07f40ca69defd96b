package console

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// input holds the submitted values by field name.
type input url.Values

func (in input) get(name string) string { return url.Values(in).Get(name) }

// flags returns --name=value for each named field that is not empty.
func (in input) flags(names ...string) (flags []string) {
	for _, name := range names {
		if value := in.get(name); value != "" {
			flags = append(flags, "--"+name+"="+value)
		}
	}
	return flags
}

// numbers splits the value of a numbersField.
func (in input) numbers(name string) []string {
	return strings.Fields(strings.ReplaceAll(in.get(name), ",", " "))
}

// numberLists is like flags for fields of the kind numbersField.
func (in input) numberLists(names ...string) (flags []string) {
	for _, name := range names {
		if numbers := in.numbers(name); len(numbers) > 0 {
			flags = append(flags, "--"+name+"="+strings.Join(numbers, ","))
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

// trim removes the white space around typed values, except where it may be part of a name.
func (f *form) trim(in input) {
	for _, d := range f.fields {
		if d.exact {
			continue
		}
		for i, value := range in[d.name] {
			in[d.name][i] = strings.TrimSpace(value)
		}
	}
}

// spaceWarnings points out the white space around names, which is hard to see.
func (f *form) spaceWarnings(in input) (warnings []string) {
	for _, d := range f.fields {
		if value := in.get(d.name); d.exact && value != strings.TrimSpace(value) {
			warnings = append(warnings, fmt.Sprintf("%s: %q begins or ends with white space, which is part of the name.", d.label, value))
		}
	}
	return warnings
}

// survivesForm reports whether a browser submits text unchanged from a field of several lines.
func survivesForm(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsAny(text, "\x00\r")
}

// dropUnfit removes the values of a link that a browser would change, and returns an error for one of them.
func (f *form) dropUnfit(in input) (err error) {
	for _, d := range f.fields {
		value := in.get(d.name)
		losesLines := d.kind != linesField && strings.Contains(value, "\n")
		if losesLines || !survivesForm(value) {
			delete(in, d.name)
			err = fieldError{d.name, "The value has a line break or binary data, which a form would change. " +
				"Enter another, or use the command `kserver " + f.command + "`."}
		}
	}
	return err
}

// fieldError is the error of a field that lacks a valid value.
type fieldError struct{ field, problem string }

func (e fieldError) Error() string { return e.problem }

// validate returns an error for the first value that is missing or invalid, or that the command would not get.
func (f *form) validate(in input) error {
	for _, d := range f.fields {
		if problem := d.problem(in); problem != "" {
			return fieldError{d.name, problem}
		}
	}
	if f.check != nil {
		if name, problem := f.check(in); name != "" {
			return fieldError{name, problem}
		}
	}
	for _, d := range f.fields {
		if f.ignores(in, d) {
			return fieldError{d.name, "This field does not apply together with the others. Clear it, or change them."}
		}
	}
	return nil
}

// problem says what is wrong with a field by itself, or returns "".
func (d field) problem(in input) string {
	notNumber := func(text string) bool { return !isNumber(text, 31) }
	switch value, numbers := in.get(d.name), in.numbers(d.name); {
	case d.required && value == "":
		return "This field is required."
	case d.kind == choiceField && !d.offers(value): // a choice may become the name of a flag
		return "Choose one of the options."
	case value == "":
	case d.kind == numberField && notNumber(value):
		return "Enter a whole number, such as 3."
	case d.kind == numbersField && (len(numbers) == 0 || slices.ContainsFunc(numbers, notNumber)):
		return "Enter whole numbers, such as 1,3."
	}
	return ""
}

// isNumber reports whether text is an unsigned number of so many bits, in plain digits. A flag would read 010 as 8.
func isNumber(text string, bits int) bool {
	n, err := strconv.ParseUint(text, 10, bits)
	return err == nil && strconv.FormatUint(n, 10) == text
}

// ignores reports whether a field has a value that makes no difference to the command.
func (f *form) ignores(in input, d field) bool {
	without := maps.Clone(in)
	delete(without, d.name)
	return in.get(d.name) != "" && slices.Equal(f.commandLine(in).Words(), f.commandLine(without).Words())
}
