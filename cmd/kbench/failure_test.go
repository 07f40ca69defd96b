package main

import (
	"cmp"
	"errors"
	"strings"
	"testing"
	"time"

	"kserver/cmd/kbench/internal/load"
	"kserver/cmd/kbench/internal/report"
)

func TestJudge(t *testing.T) {
	const second = int64(time.Second)
	for name, tt := range map[string]struct {
		load    func(m *load.Meter)
		want    error
		warning string
	}{
		"good": {load: func(m *load.Meter) {
			for i := range int64(1000) {
				m.Done(0, second+i, second+i, 2*second, 1, 1)
			}
		}},
		"a handful of batches":      {func(m *load.Meter) { m.Done(0, second, second, 2*second, 5000, 1) }, nil, "few samples"},
		"only the warm-up answered": {func(m *load.Meter) { m.Done(0, 0, 0, 2*second, 1, 1) }, errNothingDue, ""},
		"too slow":                  {func(m *load.Meter) { m.Done(0, second, second, 9*second, 1, 1); m.Unsent(9) }, errBehind, "rate missed"},
		"silent":                    {func(m *load.Meter) { m.Done(0, second, second, 2*second, 1, 1); m.Unsent(9) }, errStalled, ""},
	} {
		w := load.Window{From: second, End: 10 * second}
		s := &session{o: new(commonOptions), result: new(report.Result), window: w, end: w.End, stopped: w.End, incidents: new(load.Incidents)}
		s.produced = load.NewMeter(w, 1)
		tt.load(s.produced)
		s.result.Produce = s.flow(s.produced, 100)
		err, p := s.finish(nil).err, s.result.Produce
		err = cmp.Or(err, failIfNothingDue(s.result))
		noRate := errors.Is(err, errStalled) || errors.Is(err, errNothingDue)
		kind, _, _ := strings.Cut(strings.Join(s.result.Warnings, ""), ":")
		if !errors.Is(err, tt.want) || kind != tt.warning || (p.Latency.P99 > 0) != (err == nil) || (p.RecordsPerSecond > 0) == noRate {
			t.Errorf("%s: %v, warnings %q, %+v", name, err, s.result.Warnings, p)
		}
	}
}
