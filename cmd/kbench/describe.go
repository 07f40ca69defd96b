package main

import (
	"fmt"
	"math"
	"strings"

	"github.com/dustin/go-humanize"

	"kserver/cmd/kbench/internal/load"
)

// describe says what the producers send, so that a result shows how its flags were understood.
func (w *Workload) describe() string {
	po, v := &w.Produce, w.Values
	size := humanize.Comma(int64(po.RecordSize))
	values := "values of " + size + " bytes"
	switch {
	case v.Events:
		values = "JSON events of about " + size + " bytes"
	case v.File != "":
		values = "lines of about " + size + " bytes"
	case v.Random < 1:
		values += fmt.Sprintf(" (%.0f %% random)", 100*v.Random)
	}
	rate := "as fast as possible"
	if po.Rate > 0 {
		bytes := uint64(po.Rate * float64(po.RecordSize))
		rate = fmt.Sprintf("%s records (%s) a second in all", humanize.Commaf(math.Round(po.Rate*100)/100), humanize.BytesN(bytes, 3))
	}
	parts := []string{fmt.Sprintf("%d producer(s) per topic send %s, %s", po.Producers, values, rate)}
	if po.Keys > 0 {
		parts = append(parts, fmt.Sprintf("%s keys (%s)", humanize.Comma(int64(po.Keys)), po.KeyDistribution))
	}
	if po.InFlight > 0 {
		parts = append(parts, fmt.Sprintf("at most %d in flight", po.InFlight))
	}
	if po.TransactionRecords > 0 {
		parts = append(parts, fmt.Sprintf("in transactions of %d records", po.TransactionRecords))
	}
	return strings.Join(parts, ", ")
}

// describeConsumers says who reads a topic.
func describeConsumers(co *load.ConsumeOptions, groups int) string {
	text := fmt.Sprintf("%d consumer(s) read the topic", co.Consumers)
	switch {
	case groups > 0:
		text = fmt.Sprintf("%d group(s) of %s", groups, text)
	case co.FanOut:
		text += ", each whole"
	}
	if co.MinBytes > 1 {
		text += fmt.Sprintf(", waiting up to %d ms for %s", co.MaxWaitMs, humanize.IBytes(uint64(co.MinBytes)))
	}
	return text
}

// ignore warns of those of the named flags that are set, and have no effect.
func (o *commonOptions) ignore(why string, names ...string) {
	for _, name := range names {
		if o.flags.Changed(name) {
			o.warnings = append(o.warnings, fmt.Sprintf("--%s not applied: %s", name, why))
		}
	}
}

// warnOfIgnoredFlags names the flags that the driver, or another flag, makes pointless.
func (o *commonOptions) warnOfIgnoredFlags() {
	if !o.raw() {
		if o.Produce.Idempotent {
			o.ignore("an idempotent producer of the real driver sets its own limit", "pipeline")
		}
		return
	}
	o.ignore("the raw driver sends whole batches at once; use --driver real", "linger", "buffered", "round-robin")
	if o.Produce.BatchRecords > 0 {
		o.ignore("--batch-records overrides it", "batch-size")
	}
	if o.Produce.InFlight > 0 {
		o.ignore("with the raw driver, --in-flight overrides it", "pipeline")
	}
}
