package main

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// A result says how a case ended. The zero value stands for a case that did not run, or is not listed.
type result struct {
	kind        string // see ../README.md
	fingerprint string // tells two results of one kind apart
	detail      string // for people; it varies from run to run
	container   bool   // not a case, but a class or a method that failed outside its cases
}

// results holds results by the name of the case: class.method, with -N for an invocation of a parameterized test.
type results map[string]result

func (r result) same(other result) bool {
	return r.kind == other.kind && r.fingerprint == other.fingerprint
}

func (r result) unexplained() bool { return r.kind == "fail" || r.kind == "panic" }

func (r result) String() string {
	switch {
	case r.kind == "":
		return "absent"
	case r.fingerprint == "":
		return r.kind
	}
	return r.kind + " (" + r.fingerprint + ")"
}

// An explanation gives a kind to the failures of the cases whose names match.
type explanation struct {
	names *regexp.Regexp
	kind  string
}

// A job selects methods of a test class.
type job struct {
	class   string
	methods *regexp.Regexp
	locks   []string
}

// method returns the method of a case of the job's class. It is empty for the class itself.
func (j job) method(name string) (method string, selected bool) {
	class := strings.TrimPrefix(j.class, "org.apache.kafka.")
	if name == class {
		return "", true
	}
	rest, inClass := strings.CutPrefix(name, class+".")
	method, _, _ = strings.Cut(rest, "-")
	return method, inClass && j.methods.MatchString(method)
}

// readTable returns the rows of a file with tabs, without comments. Short rows are padded to maxFields. An empty path has no rows.
func readTable(path string, minFields, maxFields int) ([][]string, error) {
	if path == "" {
		return nil, nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var rows [][]string
	for i, line := range strings.Split(string(text), "\n") {
		if line == "" || line[0] == '#' {
			continue
		}
		row := strings.Split(line, "\t")
		if len(row) < minFields || len(row) > maxFields {
			return nil, fmt.Errorf("%s:%d: %d fields, want %d", path, i+1, len(row), maxFields)
		}
		rows = append(rows, append(row, make([]string, maxFields-len(row))...))
	}
	return rows, nil
}

func readKnown(path string) ([]explanation, error) {
	rows, err := readTable(path, 3, 3)
	if err != nil {
		return nil, err
	}
	var known []explanation
	for _, row := range rows {
		names, err := regexp.Compile(row[0])
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		if !slices.Contains([]string{"internal", "documented", "harmless", "chance", "noticeable"}, row[1]) {
			return nil, fmt.Errorf("%s: %q is not a kind of failure", path, row[1])
		}
		known = append(known, explanation{names, row[1]})
	}
	return known, nil
}

// readRepeatable returns the methods that may be repeated. Each needs a reason.
func readRepeatable(path string) (map[string]bool, error) {
	rows, err := readTable(path, 2, 2)
	methods := map[string]bool{}
	for _, row := range rows {
		if strings.TrimSpace(row[1]) == "" {
			return nil, fmt.Errorf("%s: %s has no reason", path, row[0])
		}
		methods[row[0]] = true
	}
	return methods, err
}

func readJobs(dir string) ([]job, error) {
	rows, err := readTable(filepath.Join(dir, "jobs"), 1, 1)
	if err != nil {
		return nil, err
	}
	var jobs []job
	for _, row := range rows {
		words := strings.Fields(row[0])
		class, pattern, _ := strings.Cut(words[0], "#")
		if pattern == "" {
			pattern = ".*"
		}
		methods, err := regexp.Compile("^(?:" + pattern + ")$")
		if err != nil {
			return nil, fmt.Errorf("the methods of %s: %w", class, err)
		}
		jobs = append(jobs, job{class, methods, words[1:]})
	}
	return jobs, nil
}

// readResults reads what Results.java wrote, and gives each known failure its kind. A pass by chance counts as the expected failure.
func readResults(dir string, known []explanation, expected results) (results, error) {
	rows, err := readTable(filepath.Join(dir, "raw.tsv"), 6, 6)
	if err != nil {
		return nil, err
	}
	all := results{}
	for _, row := range rows {
		name, r := row[0], result{container: row[1] == "container", kind: row[2], fingerprint: row[3], detail: row[5]}
		if r.kind == "nobroker" { // a unit test in the same class
			continue
		}
		for _, e := range known {
			if r.kind == "fail" && e.names.MatchString(name) {
				r.kind = e.kind
			}
		}
		if r.kind == "pass" && expected[name].kind == "chance" {
			r = expected[name]
		}
		// Overloaded methods share a name. The pass of one must not hide the failure of another.
		if earlier, ok := all[name]; !ok || earlier.kind == "pass" || r.unexplained() {
			all[name] = r
		}
	}
	return all, nil
}

func readExpected(path string) (results, error) {
	rows, err := readTable(path, 2, 3)
	expected := results{}
	for _, row := range rows {
		expected[row[0]] = result{kind: row[1], fingerprint: row[2]}
	}
	return expected, err
}

func writeExpected(path string, expected results) error {
	var text strings.Builder
	text.WriteString("# The expected result of each case: name, kind, fingerprint. run.sh --rewrite writes this file; see README.md.\n")
	for _, name := range slices.Sorted(maps.Keys(expected)) {
		r := expected[name]
		fmt.Fprintln(&text, strings.TrimSuffix(name+"\t"+r.kind+"\t"+r.fingerprint, "\t"))
	}
	return os.WriteFile(path, []byte(text.String()), 0o644)
}
