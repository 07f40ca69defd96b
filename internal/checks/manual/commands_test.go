package manual

import (
	"path/filepath"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// calls returns the words of every command in a piece of shell; a word that is not plain text is "$".
func calls(script string) (out [][]string, err error) {
	file, err := syntax.NewParser().Parse(strings.NewReader(script), "")
	if err != nil {
		return nil, err
	}
	syntax.Walk(file, func(n syntax.Node) bool {
		call, ok := n.(*syntax.CallExpr)
		if !ok || len(call.Args) == 0 {
			return true
		}
		var words []string
		for _, arg := range call.Args {
			words = append(words, plain(arg))
		}
		out = append(out, words)
		return true
	})
	return out, nil
}

// plain is the text of a word without its quotes.
func plain(word *syntax.Word) string {
	var b strings.Builder
	parts := slices.Clone(word.Parts)
	for len(parts) > 0 {
		part := parts[0]
		parts = parts[1:]
		switch p := part.(type) {
		case *syntax.Lit:
			b.WriteString(p.Value)
		case *syntax.SglQuoted:
			b.WriteString(p.Value)
		case *syntax.DblQuoted:
			parts = append(slices.Clone(p.Parts), parts...)
		default:
			b.WriteString("$")
		}
	}
	return b.String()
}

// ours reports whether a command is one of this repository's programs.
func ours(name string) bool {
	return filepath.Base(name) == "kserver" || filepath.Base(name) == "kbench"
}
