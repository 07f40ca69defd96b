package manual

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The tables of measured figures are generated from the table.md of a result set:
//
//	<!-- bench/results/DATE: kserver kafka :kafka -->
//	| | kserver | Kafka | better |
//	|---|--:|--:|---|
//	| any label <!-- SCENARIO: LINE --> | | | |
//
// The first comment names the result set, and what each column shows. A system's column has its
// mean and range; "a,b" means the first of these systems that the scenario has. The column ":a,b"
// has the verdict of the scenario's first system against that one. The comment in a row names a line
// of table.md.
var (
	measuredTable = regexp.MustCompile(`<!-- (bench/results/\S+): ([^>]*) -->\n(\|.*\n\|.*\n)((?:\|.*\n)+)`)
	measuredRow   = regexp.MustCompile(`^\|[^|]*<!-- (\S+): (.*) --> \|`)

	// systemName matches the names of the suite's systems, of which a page shows only the product.
	systemName = regexp.MustCompile(`\b(kserver|kafka)[-a-z0-9]*`)
	longNumber = regexp.MustCompile(`((?:^|[^\d.])\d{1,3})(\d{3})\b`)
)

// publishedPlot is the copy of the result set's plot that the packaged manual has.
const publishedPlot = "docs/benchmarks.svg"

// Every table of figures shows what its result set holds. -write updates the pages.
func TestFigures(t *testing.T) {
	tables := 0
	for _, p := range append(manual(t), pages(t, "bench/results/README.md")...) {
		text := measuredTable.ReplaceAllStringFunc(p.text, func(table string) string {
			tables++
			m := measuredTable.FindStringSubmatch(table)
			results, filled := readResults(t, m[1]), strings.TrimSuffix(table, m[4])
			for row := range strings.Lines(m[4]) {
				want, err := results.fill(row, strings.Fields(m[2]))
				if err != nil {
					t.Fatalf("%s: %v in the row\n%s", p.path, err, row)
				}
				if want != row && !*write {
					t.Errorf("%s differs from %s; -write updates it:\n%s%s", p.path, m[1], row, want)
				}
				filled += want
			}
			return filled
		})
		if *write && text != p.text {
			if err := os.WriteFile(filepath.Join(root, p.path), []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	if tables == 0 {
		t.Error("no page has measured figures")
	}
}

func TestPlotIsThatOfTheOnlyResultSet(t *testing.T) {
	want, err := os.ReadFile(onlyPlot(t))
	if err != nil {
		t.Fatal(err)
	}
	checkGenerated(t, publishedPlot, string(want))
}

// onlyPlot returns the path of the result set's plot.
func onlyPlot(t *testing.T) string {
	t.Helper()
	plots, err := filepath.Glob(filepath.Join(root, "bench/results/*/summary.svg"))
	if err != nil || len(plots) != 1 {
		t.Fatalf("plots of result sets: %q, %v", plots, err)
	}
	return plots[0]
}

// checkGenerated compares a file of the manual with what it should hold, or writes it with -write.
func checkGenerated(t *testing.T, file, want string) {
	t.Helper()
	if *write {
		if err := os.WriteFile(filepath.Join(root, file), []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(filepath.Join(root, file)); string(got) != want {
		t.Errorf("%s differs from bench/results; -write updates it: %v", file, err)
	}
}

// resultSet holds the cells of a table.md, by scenario, line and column.
type resultSet map[string]map[string]map[string]string

func readResults(t *testing.T, dir string) resultSet {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, dir, "table.md"))
	if err != nil {
		t.Fatal(err)
	}
	set := make(resultSet)
	var scenario string
	var columns []string
	for row := range strings.Lines(string(text)) {
		cells := strings.Split(strings.TrimSpace(row), "|")
		if name, ok := strings.CutPrefix(cells[0], "## "); ok {
			scenario, columns, set[name] = name, nil, make(map[string]map[string]string)
		} else if cells[0] == "" && len(cells) > 1 && columns == nil {
			columns = cells
		} else if len(cells) == len(columns) {
			line := make(map[string]string)
			for i, column := range columns {
				if _, other, compares := strings.Cut(column, " against "); compares {
					column = ":" + other
				}
				line[strings.TrimSpace(column)] = strings.TrimSpace(cells[i])
			}
			set[scenario][strings.TrimSpace(cells[1])] = line
		}
	}
	return set
}

// fill returns a row with the current figures.
func (set resultSet) fill(row string, columns []string) (string, error) {
	m := measuredRow.FindStringSubmatch(row)
	if m == nil {
		return "", fmt.Errorf("no comment names a result")
	}
	line, ok := set[m[1]][m[2]]
	if !ok {
		return "", fmt.Errorf("the results of %s have no line %q", m[1], m[2])
	}
	filled := m[0]
	for _, column := range columns {
		names := strings.Split(strings.TrimPrefix(column, ":"), ",")
		i := slices.IndexFunc(names, func(name string) bool { return line[name] != "" })
		if i < 0 {
			return "", fmt.Errorf("the results of %s have none of the systems %s", m[1], column)
		}
		if column[0] == ':' {
			names[i] = ":" + names[i]
		}
		cell := strings.ReplaceAll(systemName.ReplaceAllString(line[names[i]], "$1"), "kafka", "Kafka")
		filled += " " + longNumber.ReplaceAllString(cell, "$1,$2") + " |"
	}
	return filled + "\n", nil
}
