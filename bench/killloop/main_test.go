package main

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"kserver/bench/internal/launch"
	"kserver/cmd/kbench/integrity"
)

func TestVerdict(t *testing.T) {
	tests := []struct {
		name string
		edit func(*result)
		want string
	}{
		{"good", func(*result) {}, ""},
		{"lost", func(r *result) { r.Integrity.Lost = 1 }, "1 lost"},
		{"repeated", func(r *result) { r.Integrity.Duplicate = 2 }, "2 repeated"},
		{"gaps", func(r *result) { r.Integrity.OffsetGaps = 3 }, "3 gaps"},
		{"foreign", func(r *result) { r.Integrity.Foreign = 1 }, "no producer wrote"},
		{"empty", func(r *result) { r.Integrity.Records = 0 }, "no record was read"},
		{"given up", func(r *result) { r.Failed = 4 }, "4 records failed"},
		{"given up without power", func(r *result) { r.Failed, r.PowerLoss = 4, "ext4" }, "4 records failed"},
		{"slow", func(r *result) { r.Serving.MaxMs = 1001 }, "1001 ms"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := &result{Serving: launch.Summary{MaxMs: 999}, Integrity: integrity.Report{Records: 10, Acked: 10}}
			tt.edit(r)
			err := r.verdict(&options{maxRestart: time.Second})
			if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
				t.Errorf("verdict %v, want %q", err, tt.want)
			}
			var out bytes.Buffer
			if werr := r.write(&out, err); werr != nil || strings.Contains(out.String(), "FAILED") != (err != nil) {
				t.Errorf("%v\n%s", werr, out.String())
			}
		})
	}
}

func TestValidate(t *testing.T) {
	good := options{cycles: 1, partitions: 1, producers: 1, recordSize: integrity.StampSize, rate: 1, maxUp: 1}
	o := good
	if err := o.validate(); err != nil || o.seed == 0 {
		t.Errorf("%v, seed %d", err, o.seed)
	}
	for name, edit := range map[string]func(*options){
		"cycles":               func(o *options) { o.cycles = 0 },
		"record size":          func(o *options) { o.recordSize = integrity.StampSize - 1 },
		"up":                   func(o *options) { o.minUp = 2 },
		"disk":                 func(o *options) { o.powerLoss = "ntfs" },
		"early":                func(o *options) { o.early = 1.5 },
		"power without a disk": func(o *options) { o.nodes, o.faultNames = 3, []string{actPower} },
		"disk without power":   func(o *options) { o.nodes, o.powerLoss, o.faultNames = 3, "xfs", []string{actKill} },
		"unsynced blackout": func(o *options) {
			o.nodes, o.powerLoss, o.unsynced, o.faultNames = 3, "xfs", true, []string{actBlackout}
		},
	} {
		o := good
		edit(&o)
		if err := o.validate(); err == nil {
			t.Errorf("bad %s was accepted", name)
		}
	}
}

// TestPromises: a single unsynced node must keep what it acknowledged before a sync, and nothing else.
func TestPromises(t *testing.T) {
	p := newPromises(&options{nodes: 1, unsynced: true, powerLoss: "ext4"})
	var promised []string
	ack := func(sent context.Context, name string) { p.acked(sent, func() { promised = append(promised, name) }) }
	first := p.current()
	ack(first, "before the sync")
	err := p.sync(func() error { ack(first, "during the sync"); return nil })
	p.fault()
	ack(first, "sent before the fault")
	ack(p.current(), "after the fault")
	err = errors.Join(err, p.sync(func() error { return nil }))
	if want := []string{"before the sync", "after the fault"}; err != nil || !slices.Equal(promised, want) {
		t.Errorf("promised %q, want %q: %v", promised, want, err)
	}
}
