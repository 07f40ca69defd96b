// Command verdict compares a run of Apache Kafka's tests with the expected results. ../run.sh calls it, and ../README.md has the rules.
//
// The arguments are the directories of the run and of its repetitions, in order. Each has the files jobs and raw.tsv.
// The exit code is 1 if the results are not as expected, and 2 if the files cannot be read or written.
package main

import (
	"flag"
	"fmt"
	"io"
	"os"
)

type options struct {
	expectedPath, knownPath, repeatablePath string
	whole, rewrite, repeat                  bool
}

func main() {
	var opts options
	flag.StringVar(&opts.expectedPath, "expected", "", "the `file` of expected results; without it, only unexplained failures count")
	flag.StringVar(&opts.knownPath, "known", "", "the `file` that explains failures")
	flag.StringVar(&opts.repeatablePath, "repeatable", "", "the `file` of the methods that may be repeated")
	flag.BoolVar(&opts.whole, "whole", false, "all classes ran, so every expected case must have a result")
	flag.BoolVar(&opts.rewrite, "rewrite", false, "write the results to the file of expected results")
	flag.BoolVar(&opts.repeat, "repeat", false, "only print the jobs that repeat the deviating cases")
	flag.Parse()
	if flag.NArg() == 0 {
		flag.Usage()
		os.Exit(2)
	}
	ok, err := judge(os.Stdout, opts, flag.Args())
	if err != nil {
		fmt.Fprintln(os.Stderr, "verdict:", err)
		os.Exit(2)
	}
	if !ok {
		os.Exit(1)
	}
}

// judge prints the verdict on a run and its repetitions, and reports whether the run is accepted.
func judge(out io.Writer, opts options, dirs []string) (bool, error) {
	c, err := load(opts, dirs)
	if err != nil {
		return false, err
	}
	if opts.repeat {
		for _, line := range c.repeatJobs() {
			fmt.Fprintln(out, line)
		}
		return true, nil
	}
	ok := c.report(out)
	switch {
	case opts.rewrite && ok:
		if err := writeExpected(opts.expectedPath, c.rewritten()); err != nil {
			return false, err
		}
		fmt.Fprintln(out, "wrote", opts.expectedPath)
	case opts.rewrite:
		fmt.Fprintln(out, "nothing was rewritten: fix each failure, or explain it in known.tsv")
	}
	fmt.Fprintln(out, c.counts())
	return ok, nil
}

func load(opts options, dirs []string) (*comparison, error) {
	known, err := readKnown(opts.knownPath)
	if err != nil {
		return nil, err
	}
	c := &comparison{options: opts, firstTry: results{}}
	if c.expected, err = readExpected(opts.expectedPath); err != nil {
		return nil, err
	}
	if c.repeatable, err = readRepeatable(opts.repeatablePath); err != nil {
		return nil, err
	}
	if c.jobs, err = readJobs(dirs[0]); err != nil {
		return nil, err
	}
	if c.actual, err = readResults(dirs[0], known, c.expected); err != nil {
		return nil, err
	}
	for _, dir := range dirs[1:] {
		repeated, err := readResults(dir, known, c.expected)
		if err != nil {
			return nil, err
		}
		c.applyRepetition(repeated)
	}
	return c, nil
}
