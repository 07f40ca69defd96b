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

// measured matches a table of results and the comment before it, which names the result set and the
// system of each column.
var measured = regexp.MustCompile(`<!-- (bench/results/\S+): ([^>]*) -->\n((?:\|.*\n)+)`)

// Every row of a results table matches a row in the summary of the result set that the page names.
func TestFigures(t *testing.T) {
	tables := 0
	for _, p := range manual(t) {
		for _, m := range measured.FindAllStringSubmatch(p.text, -1) {
			tables++
			text, err := os.ReadFile(filepath.Join(root, m[1], "summary.md"))
			if err != nil {
				t.Fatal(err)
			}
			results := table(string(text))
			var columns []int
			for _, system := range strings.Fields(m[2]) {
				i := slices.Index(results[0], system)
				if i < 0 {
					t.Fatalf("%s: %s has no system %s", p.path, m[1], system)
				}
				columns = append(columns, i)
			}
			for _, row := range table(m[3])[2:] {
				same := func(result []string) bool {
					for i, column := range columns {
						if len(result) <= column || figure(row[i+1]) != figure(result[column]) {
							return false
						}
					}
					return true
				}
				if len(row) != len(columns)+1 || !slices.ContainsFunc(results, same) {
					t.Errorf("%s: %s has no line with the figures of %q", p.path, m[1], row)
				}
			}
		}
	}
	if tables == 0 {
		t.Error("no page has measured figures")
	}
}

// table splits the lines of a table into cells.
func table(text string) (rows [][]string) {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); !strings.HasPrefix(line, "|") {
			continue
		}
		cells := strings.Split(strings.Trim(line, "|"), "|")
		for i := range cells {
			cells[i] = strings.TrimSpace(cells[i])
		}
		rows = append(rows, cells)
	}
	return rows
}

// figure strips the unit and separators from a number: "3,826 MB/s" becomes 3826.
func figure(cell string) string {
	var number string
	_, _ = fmt.Sscan(strings.ReplaceAll(cell, ",", ""), &number)
	return number
}
