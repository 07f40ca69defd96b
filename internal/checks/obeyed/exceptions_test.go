//go:build e2e

package obeyed

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

const exceptionsFile = "testdata/exceptions.txt"

// findings are the failed checks of a test. The key is "CHECK NAME", as in exceptionsFile; the value says what to do.
type findings map[string]string

// accept removes the findings that an exception names, and reports whether there were any. A name that ends in ".*"
// stands for all fields below it.
func (f findings) accept(name string) bool {
	before := len(f)
	parent, all := strings.CutSuffix(name, ".*")
	maps.DeleteFunc(f, func(found, _ string) bool { return found == name || all && strings.HasPrefix(found, parent+".") })
	return len(f) < before
}

// report fails the test for each finding that is not in a section of exceptionsFile, and for each exception there
// without a finding.
func (f findings) report(t *testing.T, section string) {
	t.Helper()
	text, err := os.ReadFile(exceptionsFile)
	if err != nil {
		t.Fatal(err)
	}
	const path = "internal/checks/obeyed/" + exceptionsFile
	current := ""
	for i, line := range strings.Split(string(text), "\n") {
		name, reason, _ := strings.Cut(line, ": ")
		switch {
		case strings.HasPrefix(line, "["):
			current = strings.Trim(line, "[]")
		case current != section || line == "" || line[0] == '#':
		case strings.TrimSpace(reason) == "":
			t.Errorf("%s:%d: give the reason, as in \"CHECK NAME: REASON\"", path, i+1)
		case !f.accept(name):
			t.Errorf("%s:%d: %q is no longer true. Delete the line.", path, i+1, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(f)) {
		t.Errorf("%s\n\tIf it is right as it is, add the line \"%s: REASON\" under [%s] in %s.", f[name], name, section, path)
	}
}
