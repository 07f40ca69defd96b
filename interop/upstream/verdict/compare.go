package main

import (
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// A comparison holds the expected and the actual results of a run.
type comparison struct {
	options
	jobs       []job
	repeatable map[string]bool // the methods that may be repeated, as class.method
	expected   results
	actual     results // for a repeated case, the last result
	firstTry   results // the first result of each repeated case
}

// selected reports whether the run should have had a result for a case.
func (c *comparison) selected(name string) bool {
	return c.whole || slices.ContainsFunc(c.jobs, func(j job) bool {
		_, selected := j.method(name)
		return selected
	})
}

// names returns the cases that ran or should have run, sorted.
func (c *comparison) names() []string {
	names := slices.Collect(maps.Keys(c.actual))
	for name := range c.expected {
		if _, ran := c.actual[name]; !ran && c.selected(name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// deviates reports whether the result of a case fails the comparison.
func (c *comparison) deviates(name string) bool {
	got := c.actual[name]
	want, listed := c.expected[name]
	switch {
	case got.unexplained():
		return true
	case listed:
		return !got.same(want)
	}
	return c.expectedPath != "" && got.kind != "" && got.kind != "pass"
}

// toRepeat returns the deviating cases that get another try.
func (c *comparison) toRepeat() []string {
	return slices.DeleteFunc(c.names(), func(name string) bool {
		got, want := c.actual[name], c.expected[name]
		// A rewrite takes a pass, and the first fingerprint of a listed difference, as they are.
		firstFingerprint := !got.unexplained() && got.kind == want.kind && want.fingerprint == ""
		accepted := c.rewrite && (got.kind == "pass" || firstFingerprint)
		method, _, _ := strings.Cut(name, "-")
		// A panic is a bug even if it is rare.
		return !c.repeatable[method] || !c.deviates(name) || accepted || got.kind == "panic"
	})
}

// repeatJobs returns the lines of a jobs file that runs the methods of those cases.
func (c *comparison) repeatJobs() []string {
	names := c.toRepeat()
	var lines []string
	for _, j := range c.jobs {
		var methods []string
		for _, name := range names {
			if method, selected := j.method(name); selected {
				methods = append(methods, regexp.QuoteMeta(method))
			}
		}
		if len(methods) == 0 {
			continue
		}
		pattern := strings.Join(slices.Compact(methods), "|")
		lines = append(lines, strings.Join(append([]string{j.class + "#" + pattern}, j.locks...), " "))
	}
	return lines
}

// applyRepetition replaces the results of the deviating cases. Other invocations of their methods ran too; of those, only a panic
// or a first result counts.
func (c *comparison) applyRepetition(repeated results) {
	for _, name := range c.toRepeat() {
		if _, ok := c.firstTry[name]; !ok {
			c.firstTry[name] = c.actual[name]
		}
		if r, ran := repeated[name]; ran {
			c.actual[name] = r
		} else if c.actual[name].container { // only a container that fails has a result
			delete(c.actual, name)
		}
	}
	for name, r := range repeated {
		if _, ok := c.actual[name]; !ok || r.kind == "panic" {
			c.actual[name] = r
		}
	}
}

// report prints what is not simply as expected, and reports whether the run is accepted.
func (c *comparison) report(out io.Writer) bool {
	ok := true
	for _, name := range slices.Sorted(maps.Keys(c.firstTry)) {
		if first := c.firstTry[name]; !c.deviates(name) {
			fmt.Fprintf(out, "REPEATED %s: as expected only on repetition; at first %v %.300s\n", name, first, first.detail)
		}
	}
	for _, name := range c.names() {
		got, want := c.actual[name], c.expected[name]
		switch {
		case !c.deviates(name):
			if c.expectedPath != "" && want.kind == "" {
				fmt.Fprintf(out, "NEW %s: passed, and is not listed\n", name)
			}
		case c.rewrite && !got.unexplained():
			fmt.Fprintf(out, "CHANGED %s: %v, was %v\n", name, got, want)
		default:
			ok = false
			fmt.Fprintf(out, "FAIL %s: %v, listed as %v %.300s\n", name, got, want, got.detail)
		}
	}
	if len(c.actual) == 0 {
		fmt.Fprintln(out, "FAIL: no case ran")
		return false
	}
	return ok
}

// rewritten returns the actual results, and the expected ones of the cases that were not selected.
func (c *comparison) rewritten() results {
	all := maps.Clone(c.expected)
	maps.DeleteFunc(all, func(name string, _ result) bool { return c.selected(name) })
	maps.Copy(all, c.actual)
	return all
}

// counts returns the last line of the report. A case applies unless it is internal, refused or skipped.
func (c *comparison) counts() string {
	kinds := map[string]int{}
	for _, r := range c.actual {
		kinds[r.kind]++
	}
	var deviating, onRepetition int
	for _, name := range c.names() {
		if c.deviates(name) {
			deviating++
		} else if _, repeated := c.firstTry[name]; repeated && c.actual[name].kind == "pass" {
			onRepetition++
		}
	}
	applying := len(c.actual) - kinds["internal"] - kinds["refused"] - kinds["skipped"]
	return fmt.Sprintf("upstream: %d of %d cases that apply passed (%d only on repetition); "+
		"%d differ in text or order, %d documented, %d harmless, %d noticeable, %d unexplained; "+
		"not applicable: %d internal, %d refused, %d skipped; %d not as listed",
		kinds["pass"], applying, onRepetition,
		kinds["text"]+kinds["order"], kinds["documented"], kinds["harmless"]+kinds["chance"], kinds["noticeable"],
		kinds["fail"]+kinds["panic"], kinds["internal"], kinds["refused"], kinds["skipped"], deviating)
}
