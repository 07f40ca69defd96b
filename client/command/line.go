package command

import (
	"slices"
	"strings"
)

// Line is a command line in its parts, so that no value is taken for a flag.
type Line struct {
	// Command is the command's path, such as "topic", "alter".
	Command []string
	// Flags are written --name=value, or --name.
	Flags []string
	Args  []string
	// Pinned is that of an earlier plan of this line, or "". It is not among the Words.
	Pinned string
}

// Words returns the arguments for the command line parser.
func (l Line) Words() []string {
	words := append(slices.Clone(l.Command), l.Flags...)
	if slices.ContainsFunc(l.Args, func(arg string) bool { return strings.HasPrefix(arg, "-") }) {
		words = append(words, "--")
	}
	return append(words, l.Args...)
}

// String returns the command line, quoted for a shell.
func (l Line) String() string {
	quoted := []string{"kserver"}
	for _, word := range l.Words() {
		quoted = append(quoted, Quote(word))
	}
	return strings.Join(quoted, " ")
}

// Quote quotes a word for a shell, if necessary.
func Quote(word string) string {
	plain := func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("-_./:,=+@%", r)
	}
	if word != "" && strings.IndexFunc(word, func(r rune) bool { return !plain(r) }) < 0 {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
