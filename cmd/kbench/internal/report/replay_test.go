package report

import (
	"slices"
	"strings"
	"testing"
)

func TestWarningsOfOtherTraffic(t *testing.T) {
	line := func(records, batches int64) Replayed {
		return Replayed{
			File: Shape{Rate: 2000, Size: 1, Batch: 10, Ratio: 1}, Records: records, Batches: batches, Plain: records, Packed: records,
			Generated: records, ValueBytes: records,
		}
	}
	committing := line(2000, 200)
	committing.File.Commits, committing.Commits = 30, 180
	for name, tt := range map[string]struct {
		lines []Replayed
		want  []string
	}{
		"close":                       {[]Replayed{line(1900, 200)}, nil},
		"few records":                 {[]Replayed{line(1000, 100)}, []string{UnlikeTheFile}},
		"split batches":               {[]Replayed{line(2000, 400)}, []string{UnlikeTheFile}},
		"a small line":                {append(slices.Repeat([]Replayed{line(2000, 200)}, 10), line(1000, 100)), []string{smallLine}},
		"small lines that cancel out": {slices.Repeat([]Replayed{line(1000, 100), line(3000, 300)}, 6), []string{UnlikeTheFile}},
		"a silent line":               {append(slices.Repeat([]Replayed{line(2000, 200)}, 8), line(0, 0)), []string{UnlikeTheFile}},
		"a large line":                {append(slices.Repeat([]Replayed{line(2000, 200)}, 8), line(1000, 100)), []string{UnlikeTheFile}},
		"joined batches":              {[]Replayed{line(2000, 100)}, []string{UnlikeTheFile}},
		"joined, and a missing line":  {[]Replayed{line(2000, 100), line(0, 0)}, []string{UnlikeTheFile}},
		"many commits":                {[]Replayed{committing}, []string{UnlikeTheFile}},
	} {
		r := &Result{Replay: tt.lines, MeasuredSeconds: 1, Warnings: []string{UnlikeTheFile + ": in one of several workers"}}
		r.WarnOfOtherTraffic()
		var kinds []string
		for _, warning := range r.Warnings {
			kinds = append(kinds, strings.Split(warning, ":")[0])
		}
		if !slices.Equal(kinds, tt.want) {
			t.Errorf("%s: %q", name, r.Warnings)
		}
	}
}

func TestAdviceOfALongerRun(t *testing.T) {
	for _, tt := range []struct {
		due              int64
		overloaded, want bool
	}{{1000, false, true}, {2000, false, false}, {1000, true, false}} { // in the last two, the cluster is to blame
		l := Replayed{File: Shape{Rate: 2000, Size: 1, Batch: 10, Ratio: 1}, Records: 1000, Batches: 100, Plain: 1000, Packed: 1000}
		l.Generated, l.ValueBytes = tt.due, tt.due
		r := &Result{Replay: []Replayed{l}, MeasuredSeconds: 1, Overloaded: tt.overloaded}
		r.WarnOfOtherTraffic()
		if len(r.Warnings) != 1 || strings.Contains(r.Warnings[0], "--duration") != tt.want {
			t.Errorf("%+v: %q", tt, r.Warnings)
		}
	}
}
