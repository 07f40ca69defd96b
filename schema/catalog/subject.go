package catalog

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"kserver/schema"
)

const (
	defaultContext = "."
	// globalContext has no subjects. Its settings are the defaults of all contexts.
	globalContext = ".__GLOBAL"
	// anyContext starts a prefix that matches in all contexts.
	anyContext = ":*:"

	maxSubjectBytes = 4096
)

// Split returns the context of a subject, "." by default, and its name.
func Split(subject string) (context, name string) {
	for strings.HasPrefix(subject, ":.") {
		context, subject, _ = strings.Cut(subject[1:], ":")
		if context != defaultContext {
			return context, subject
		}
	}
	return defaultContext, subject
}

// Join is the reverse of Split.
func Join(context, name string) string {
	if context == defaultContext || context == "" {
		return name
	}
	return ":" + context + ":" + name
}

// canonical returns the one spelling of a subject.
func canonical(subject string) string {
	if !strings.HasPrefix(subject, ":.") {
		return subject
	}
	return strings.Clone(Join(Split(subject))) // a part of a long spelling would keep all of it in memory
}

// Qualify checks a subject or a context, and returns its one spelling: ":.context:name", or "name" in the default
// context. The methods of Catalog accept any spelling.
func Qualify(subject string) (string, error) {
	switch {
	case len(subject) > maxSubjectBytes:
		return "", refuse(InvalidSubject, "The subject has %d bytes, and the limit is %d.", len(subject), maxSubjectBytes)
	case !utf8.ValidString(subject) || strings.ContainsFunc(subject, unicode.IsControl):
		return "", refuse(InvalidSubject, "The subject %q has a control character, or is not UTF-8.", subject)
	}
	return canonical(subject), nil
}

// qualifyNew is Qualify for a subject that gets a setting or, if isSetting is false, a version.
func qualifyNew(subject string, isSetting bool) (string, error) {
	subject, err := Qualify(subject)
	if err != nil {
		return "", err
	}
	switch context, name := Split(subject); {
	case name == "__GLOBAL" || name == "__EMPTY" || strings.HasPrefix(name, anyContext) || context == globalContext && name != "":
		return "", refuse(InvalidSubject, "The subject '%s' has a reserved name.", subject)
	case name == "" && !isSetting:
		return "", refuse(InvalidSubject, "The subject '%s' has no name.", subject)
	}
	return subject, nil
}

// ReferencedSubject returns the subject that a reference in a schema of subject means.
func ReferencedSubject(subject string, r schema.Reference) string {
	return relativeTo(subject, r.Subject)
}

// relativeTo puts a subject that names no context in the context of parent.
func relativeTo(parent, subject string) string {
	if strings.HasPrefix(subject, ":.") {
		return canonical(subject)
	}
	context, _ := Split(parent)
	return Join(context, subject)
}
