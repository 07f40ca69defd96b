package main

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const (
	listed = "T.a\tpass\nT.known-1\tharmless\tf:1\nOther.a\tpass\nU.lucky\tchance\tf:1\n"

	passA = "T.a case pass -;"
	failA = "T.a case fail f:9;"
	known = "T.known-1 case fail f:1;"
)

func write(t *testing.T, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

// writeRun writes the directory of a run. Its rows are "name scope kind fingerprint;", with - for no fingerprint.
func writeRun(t *testing.T, jobs, rows string) string {
	dir := t.TempDir()
	write(t, dir, "jobs", jobs)
	write(t, dir, "raw.tsv", strings.NewReplacer(" -", "\t", " ", "\t", ";", "\t0\t\n").Replace(rows))
	return dir
}

func TestJudge(t *testing.T) {
	for _, test := range []struct {
		name   string
		opts   options
		jobs   string
		runs   []string
		ok     bool
		output string
		file   string // expected.tsv afterwards, if it changes
	}{
		{name: "as expected", runs: []string{passA + known + "T.unit case nobroker -;"}, ok: true, output: "1 of 2 cases that apply passed"},
		{name: "pass fails", runs: []string{failA + known}, output: "FAIL T.a: fail (f:9), listed as pass"},
		{name: "pass is skipped", runs: []string{"T.a case skipped -;" + known}, output: "FAIL T.a: skipped"},
		{name: "pass is refused", runs: []string{"T.a case refused key;" + known}, output: "0 of 1 cases that apply"},
		{name: "pass is internal", runs: []string{"T.a case internal call;" + known}, output: "0 of 1 cases that apply"},
		{name: "case disappears", runs: []string{known}, output: "FAIL T.a: absent"},
		{name: "class disappears", opts: options{whole: true}, runs: []string{passA + known}, output: "FAIL Other.a: absent"},
		{name: "one method", jobs: "T#a", runs: []string{passA}, ok: true},
		{name: "nothing ran", jobs: "T#typo", runs: []string{""}, output: "no case ran"},
		{name: "unlisted pass", runs: []string{passA + known + "T.b case pass -;"}, ok: true, output: "NEW T.b"},
		{name: "unlisted failure with a known name", runs: []string{passA + known + "T.known-2 case fail f:1;"}, output: "FAIL T.known-2"},
		{name: "difference passes", runs: []string{passA + "T.known-1 case pass -;"}, output: "FAIL T.known-1: pass"},
		{name: "difference moves", runs: []string{passA + "T.known-1 case fail f:2;"}, output: "FAIL T.known-1: harmless (f:2)"},
		{name: "passes by chance", jobs: "U", runs: []string{"U.lucky case pass -;"}, ok: true, output: "0 of 1 cases that apply passed"},
		{name: "fails by chance", jobs: "U", runs: []string{"U.lucky case fail f:1;"}, ok: true, output: "1 harmless"},
		{name: "fails elsewhere than by chance", jobs: "U", runs: []string{"U.lucky case fail f:2;"}, output: "FAIL U.lucky: chance (f:2)"},
		{name: "shared name", runs: []string{failA + passA + known}, output: "FAIL T.a"},

		{name: "repeat a method", opts: options{repeat: true}, runs: []string{failA + known}, ok: true, output: "org.apache.kafka.T#a jaas\n"},
		{name: "unlisted for repetition", runs: []string{passA + "T.known-1 case fail f:2;", known}, output: "FAIL T.known-1"},
		{name: "passes on repetition", runs: []string{failA + known, failA, passA}, ok: true, output: "REPEATED T.a"},
		{name: "fails on repetition", runs: []string{failA + known, failA, failA}, output: "FAIL T.a"},
		{name: "absent on repetition", runs: []string{passA + known + "T.b case fail f:4;", ""}, output: "FAIL T.b"},
		{name: "class is not repeated", runs: []string{"T container fail f:3;", passA + known}, output: "FAIL T: fail"},
		{name: "panic is final", runs: []string{known + "T.a case panic -;", passA}, output: "FAIL T.a: panic"},
		{name: "panic on repetition", runs: []string{failA + known, passA + "T.known-1 case panic -;"}, output: "FAIL T.known-1: panic"},

		{name: "rewrite refuses a failure", opts: options{rewrite: true}, runs: []string{failA + known}, output: "nothing was rewritten"},
		{
			name: "rewrite", opts: options{rewrite: true}, runs: []string{"T.b case pass -;T.known-1 case fail f:2;"}, ok: true,
			output: "CHANGED T.a: absent", file: "\nOther.a\tpass\nT.b\tpass\nT.known-1\tharmless\tf:2\nU.lucky\tchance\tf:1\n",
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			opts := test.opts
			opts.expectedPath = write(t, t.TempDir(), "expected.tsv", listed)
			opts.knownPath = write(t, t.TempDir(), "known.tsv", "known\tharmless\ta reason\nlucky\tchance\ta reason\n")
			opts.repeatablePath = write(t, t.TempDir(), "repeatable.tsv", "T.a\ta reason\nT.b\ta reason\n")
			var dirs []string
			for _, rows := range test.runs {
				dirs = append(dirs, writeRun(t, cmp.Or(test.jobs, "org.apache.kafka.T jaas"), rows))
			}
			var out strings.Builder
			ok, err := judge(&out, opts, dirs)
			if err != nil || ok != test.ok || !strings.Contains(out.String(), test.output) {
				t.Errorf("got %v, %v, want %v and %q in:\n%s", ok, err, test.ok, test.output, &out)
			}
			if file, err := os.ReadFile(opts.expectedPath); err != nil || !strings.HasSuffix(string(file), cmp.Or(test.file, listed)) {
				t.Errorf("expected.tsv is %q, %v", file, err)
			}
		})
	}
}
