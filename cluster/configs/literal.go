package configs

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"kserver/engine"
	"kserver/internal/lazy"
)

// Values are taken literally, as in Kafka. This file recognizes the syntax of shells and other file
// formats in a value, which would otherwise become part of a name or fail without a useful message.

var (
	inlineComment = lazy.Regexp(`(^|\s)#|\s(//|!)`)
	// A $ within a word is legal in the names of users and of Java classes, but suspect in a path.
	shellVariable = lazy.Regexp(`\$[{(]|(^|[^\pL\pN])\$[A-Za-z_]`)
	pathVariable  = lazy.Regexp(`\$[{(A-Za-z_]`)
	// providerVariable is ${PROVIDER:KEY}, in contrast to the ${NAME:-DEFAULT} of a shell.
	providerVariable = lazy.Regexp(`\$\{[^}:]*:[^-}][^}]*\}`)
)

const (
	causeComment  = "a comment after a value is part of the value; put the comment on a line of its own"
	causeQuotes   = "quotes are part of the value; remove the quotes"
	causeTilde    = "~ is not expanded to the home directory; write the full path"
	causeVariable = "variables are not expanded; write the value, or set config.providers=env and write ${env:NAME}"
)

// dirKeys are the keys that name data directories.
var dirKeys = []string{"log.dir", "log.dirs", "metadata.log.dir", "log.journal.dir"}

// namesPath reports whether the value is a file or a directory, or a list of them.
func (d *Def) namesPath() bool {
	return slices.Contains(dirKeys, d.Name) || d.Name == "audit.log" || d.Name == "profiles.socket" ||
		strings.HasSuffix(d.Name, ".location") || strings.HasPrefix(d.Name, "java.security.")
}

// freeText reports whether any character is legal in the value: secrets, JAAS lines, patterns and parameters of providers.
func (d *Def) freeText() bool {
	return d.Sensitive() || strings.HasSuffix(d.Name, ".rules") || strings.Contains(d.Name, ".param.")
}

// invisible reports whether r is a blank or zero-width character that trim does not remove, such as
// a no-break space or a byte order mark.
func invisible(r rune) bool { return r > unicode.MaxASCII && unicode.In(r, unicode.Zs, unicode.Cf) }

// foreignSyntax returns a hint if a value or list item contains syntax that kserver does not
// interpret, such as quotes or a shell variable. Otherwise it returns "".
func (d *Def) foreignSyntax(text string) string {
	text = trim(text)
	path := d.namesPath()
	odd := strings.IndexFunc(text, func(r rune) bool { return invisible(r) || path && r < ' ' })
	switch {
	case text == "" || d.freeText():
	case inlineComment().MatchString(text), path && strings.Contains(text, " ;"):
		return causeComment
	case strings.ContainsRune("\"'`“”„‘’", []rune(text)[0]):
		return causeQuotes
	case odd >= 0 && text[odd] < ' ':
		return fmt.Sprintf("the path has the control character %q; separate directories by commas, and write a backslash twice", text[odd])
	case odd >= 0:
		return fmt.Sprintf("the value has the invisible character %U; remove it", []rune(text[odd:])[0])
	case path && text[0] == '~':
		return causeTilde
	case path && text[0] == '[':
		return "brackets are part of the value; remove the brackets"
	case path && pathVariable().MatchString(text), shellVariable().MatchString(providerVariable().ReplaceAllString(text, "")):
		return causeVariable
	}
	return ""
}

// misread explains why a value that parses is probably not what its author meant, or returns "".
// inUse is true if all the affected paths already exist, so the value must keep working.
func (d *Def) misread(text string) (cause string, inUse bool) {
	items := []string{text}
	if d.Type == List {
		items = splitList(text)
	}
	inUse = d.namesPath()
	for _, item := range items {
		found := d.foreignSyntax(item)
		if found == "" {
			continue
		}
		if cause == "" {
			cause = found
		}
		if item = trim(item); slices.Contains(dirKeys, d.Name) {
			item = filepath.Join(item, engine.MetaPropertiesFile)
		}
		if inUse {
			_, err := os.Stat(item)
			inUse = err == nil
		}
	}
	return cause, inUse
}

// explain returns the likely reason why a value does not parse, or "" if no reason is known.
func (d *Def) explain(text string) string {
	if cause, _ := d.misread(text); cause != "" || d.freeText() {
		return cause
	}
	switch text = trim(text); {
	case strings.Contains(text, "#"), strings.Contains(text, " ;"):
		return causeComment
	case providerVariable().MatchString(text):
		return "config.providers does not name the provider of this variable"
	case d.Type == Short || d.Type == Int || d.Type == Long || d.Type == Double:
		return d.plainNumberHint(text)
	}
	return ""
}

// checkLiteral reports whether a value that parses can be used as it is written.
func (p *parser) checkLiteral(d *Def, s Setting) bool {
	cause, inUse := d.misread(s.Value)
	switch {
	case cause == "" || d.Support != Obeyed:
	case s.Written != "" && !d.namesPath() && d.foreignSyntax(s.Written) == "": // a value from a config provider is meant literally
	case inUse:
		why, _, _ := strings.Cut(cause, ";")
		p.notices = append(p.notices, fmt.Sprintf("%s: %s: %s. The path exists under this literal name and stays in use; "+
			"to correct the setting, stop the node and move the data first", s.Where, s.shown(false), why))
	default:
		p.problems = append(p.problems, Problem{Setting: s, Message: cause})
		return false
	}
	return true
}
