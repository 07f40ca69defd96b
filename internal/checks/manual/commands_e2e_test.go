//go:build e2e

package manual

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// command holds the flags and subcommands that a command's help lists.
type command struct {
	help  string
	flags map[string]bool // by name, with dashes: whether the flag takes a value
	below []string        // names of its subcommands
}

var (
	helpSection = regexp.MustCompile(`(?m)^(\S[^\n]*):\n((?: [^\n]*\n)+)`)
	helpFlag    = regexp.MustCompile(`(?m)^ +(?:(-\w), )?(--[\w.-]+)( [^ \n]+)?`)
	helpCommand = regexp.MustCompile(`(?m)^  ([a-z][\w-]*) `)
	number      = regexp.MustCompile(`^-\d+$`)
	commandName = regexp.MustCompile(`^[a-z][a-z-]*$`)
)

// commands caches the parsed help of the kserver and kbench commands.
type commands map[string]command

func (c commands) find(t *testing.T, path []string) command {
	t.Helper()
	name := strings.Join(path, " ")
	if found, ok := c[name]; ok {
		return found
	}
	out, err := exec.Command(program(t, path[0]), append(slices.Clone(path[1:]), "--help")...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s --help: %v\n%s", name, err, out)
	}
	found := command{help: string(out), flags: map[string]bool{}}
	for _, section := range helpSection.FindAllStringSubmatch(found.help, -1) {
		switch title, text := section[1], section[2]; {
		case strings.HasSuffix(title, "Flags"):
			for _, m := range helpFlag.FindAllStringSubmatch(text, -1) {
				found.flags[m[1]], found.flags[m[2]] = m[3] != "", m[3] != ""
			}
		case strings.Contains(strings.ToLower(title), "commands"):
			for _, m := range helpCommand.FindAllStringSubmatch(text, -1) {
				found.below = append(found.below, m[1])
			}
		}
	}
	c[name] = found
	return found
}

// check returns an error if a kserver or kbench command line uses an unknown command or flag.
func (c commands) check(t *testing.T, words []string) error {
	t.Helper()
	path := []string{filepath.Base(words[0])}
	at, descend := c.find(t, path), true
	for i := 1; i < len(words) && words[i] != "--"; i++ {
		word := words[i]
		switch {
		case number.MatchString(word): // --from -10
		case strings.HasPrefix(word, "-") && len(word) > 1:
			flag, _, joined := strings.Cut(word, "=")
			if !strings.HasPrefix(flag, "--") {
				flag, joined = flag[:2], len(flag) > 2
			}
			value, ok := at.flags[flag]
			if !ok && len(path) == 1 && path[0] == "kserver" && isKey(flag[2:]) {
				value, ok = true, true // each key of the configuration is a flag
			}
			if !ok {
				return fmt.Errorf("%s has no flag %s", strings.Join(path, " "), flag)
			}
			if value && !joined {
				i++
			}
		case descend && slices.Contains(at.below, word):
			path = append(path, word)
			at = c.find(t, path)
		case descend && len(at.below) > 0 && commandName.MatchString(word):
			return fmt.Errorf("%s has no command %s", strings.Join(path, " "), word)
		default:
			descend = false
		}
	}
	return nil
}

// Commands and flags that the documentation names exist.
func TestCommands(t *testing.T) {
	t.Parallel()
	known := commands{}
	for _, p := range manual(t) {
		var flags []string // of all programs in the page's examples
		for _, b := range p.blocks {
			if b.language != "sh" {
				continue
			}
			found, err := calls(b.text)
			if err != nil {
				t.Errorf("%s:%d: %v", p.path, b.line, err)
			}
			for _, words := range found {
				flags = append(flags, words[1:]...)
				if !ours(words[0]) {
					continue
				}
				if err := known.check(t, words); err != nil {
					t.Errorf("%s:%d: %v", p.path, b.line, err)
				}
			}
		}
		for _, span := range p.spans {
			words := strings.Fields(span)
			switch {
			case len(words) == 0:
			case ours(words[0]) && !strings.Contains(words[0], "/"):
				found, err := calls(span)
				if err != nil || len(found) == 0 {
					t.Errorf("%s: `%s` is no command: %v", p.path, span, err)
				} else if err := known.check(t, found[0]); err != nil {
					t.Errorf("%s: `%s`: %v", p.path, span, err)
				}
			case strings.HasPrefix(span, "--"):
				flag, _, _ := strings.Cut(words[0], "=")
				if !isKey(flag[2:]) && !slices.Contains(flags, flag) && !known.anyHas(flag) {
					t.Errorf("%s: no command has a flag `%s`", p.path, flag)
				}
			}
		}
	}
}

// anyHas reports whether any cached command has the flag.
func (c commands) anyHas(flag string) bool {
	for _, found := range c {
		if _, ok := found.flags[flag]; ok {
			return true
		}
	}
	return false
}
