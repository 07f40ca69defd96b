package metrics

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
)

var write = flag.Bool("write", false, "write the tables of docs/metrics.md")

const (
	docFile  = "../../docs/metrics.md"
	docBegin = "<!-- The tables below are written by: go test ./cluster/metrics -run TestDocs -write -->\n"
)

// docs/metrics.md has every metric of the catalogue, and no other.
func TestDocs(t *testing.T) {
	text, err := os.ReadFile(docFile)
	if err != nil {
		t.Fatal(err)
	}
	head, tables, ok := strings.Cut(string(text), docBegin)
	if !ok {
		t.Fatalf("%s has no line %s", docFile, docBegin)
	}
	want := docTables(newCatalogue(nil))
	if *write {
		if err := os.WriteFile(docFile, []byte(head+docBegin+want), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if tables != want {
		t.Errorf("%s is not what the code shows; run go test ./cluster/metrics -run TestDocs -write", docFile)
	}
}

// docTables returns one table per subsystem, in the order of each subsystem's first metric.
func docTables(c *catalogue) string {
	var subsystems []string
	families := map[string][]*family{}
	for _, f := range c.families {
		subsystem, _, _ := strings.Cut(strings.TrimPrefix(f.name, namespace), "_")
		if families[subsystem] == nil {
			subsystems = append(subsystems, subsystem)
		}
		families[subsystem] = append(families[subsystem], f)
	}
	var b strings.Builder
	for _, subsystem := range subsystems {
		fmt.Fprintf(&b, "\n## %s\n\n%s", subsystem, docTable(families[subsystem]))
	}
	return b.String()
}

// docTable returns the table of one subsystem. A last sentence that several metrics share becomes a footnote.
func docTable(families []*family) string {
	uses := map[string]int{}
	for _, f := range families {
		uses[lastSentence(f.help)]++
	}
	var rows, footnotes strings.Builder
	marks := map[string]string{}
	for _, f := range families {
		kind, help := fmt.Sprint(f.kind), f.help
		if len(f.labels) > 0 {
			kind += ": `" + strings.Join(f.labels, "`, `") + "`"
		}
		if last := lastSentence(help); uses[last] > 1 {
			if marks[last] == "" {
				marks[last] = strings.Repeat("†", len(marks)+1)
				fmt.Fprintf(&footnotes, "\n%s %s\n", marks[last], last)
			}
			help = strings.TrimSuffix(help, " "+last) + marks[last]
		}
		fmt.Fprintf(&rows, "| `%s` | %s | %s |\n", f.name, kind, strings.ReplaceAll(help, "|", "\\|"))
	}
	return "| metric | type: labels | meaning |\n|---|---|---|\n" + rows.String() + footnotes.String()
}

func lastSentence(text string) string {
	sentences := strings.Split(text, ". ")
	return sentences[len(sentences)-1]
}

// Metric names are unique and indicate their type.
func TestNames(t *testing.T) {
	seen := map[string]bool{}
	for _, f := range newCatalogue(nil).families {
		if seen[f.name] {
			t.Errorf("%s twice", f.name)
		}
		seen[f.name] = true
		if total := strings.HasSuffix(f.name, "_total"); total != (f.kind == counter) {
			t.Errorf("%s is a %s", f.name, f.kind)
		}
		if !strings.HasSuffix(f.help, ".") {
			t.Errorf("%s: the help is no sentence: %q", f.name, f.help)
		}
	}
}
