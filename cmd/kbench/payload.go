package main

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"kserver/cmd/kbench/integrity"
	"kserver/cmd/kbench/internal/load"
)

const (
	// payloadEvents is the number of events that --events sends repeatedly. They are several times
	// as large as the usual limit of a batch, so no batch holds an event twice.
	payloadEvents = 10_000
	defaultSeed   = 1
	// maxPayloadFile bounds the memory for --payload-file.
	maxPayloadFile = 256 << 20
)

func newEventsCommand() *cobra.Command {
	var count, seed uint64
	cmd := &cobra.Command{
		Use:   "events",
		Short: "Print generated JSON log events, one per line",
		Long: `Print generated JSON log events, one per line, as input for other producers.

By default, these are the events that "kbench produce --events" sends.`,
		Example: `  kbench events --count 100000 > events.json`,
		Args:    usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			w, events := bufio.NewWriter(cmd.OutOrStdout()), load.NewEvents(seed)
			for range count {
				if cmd.Context().Err() != nil {
					return errInterrupted
				}
				if _, err := w.Write(events.Append(w.AvailableBuffer())); err != nil {
					return err
				}
			}
			return w.Flush()
		},
	}
	cmd.Flags().Uint64VarP(&count, "count", "n", payloadEvents, "number of events")
	cmd.Flags().Uint64Var(&seed, "seed", defaultSeed, "the same seed gives the same events")
	return cmd
}

// Values says what the records hold: events, the lines of a file, or else bytes of which a share is random.
type Values struct {
	Events bool
	File   string
	Size   bytesFlag
	Random float64
}

// payload validates the flags of the values, and returns their generator, or nil after a failed rule.
func (o *commonOptions) payload(c *check, stamp bool) *load.Payload {
	v := o.Values
	if !v.Events && v.File == "" {
		c.rule(v.Size <= maxRecordSize, "--record-size must be at most %d", maxRecordSize)
		c.rule(!stamp || v.Size >= integrity.StampSize,
			"records that are checked or timed end to end need --record-size %d or more", integrity.StampSize)
		c.rule(v.Random >= 0 && v.Random <= 1, "--random must be 0 to 1")
		if len(*c) > 0 {
			return nil
		}
	} else {
		c.rule(!v.Events || v.File == "", "--events cannot be combined with --payload-file")
		c.rule(!o.flags.Changed("record-size") && !o.flags.Changed("random"),
			"--record-size and --random cannot be combined with --events or --payload-file")
	}
	p, err := v.payload(0, stamp)
	c.rule(err == nil, "--payload-file: %v", err)
	c.rule(err != nil || p.Largest <= maxRecordSize, "--payload-file: a line may have at most %d bytes", maxRecordSize)
	return p
}

// payload returns the generator of a run's values.
func (v Values) payload(run uint64, stamp bool) (*load.Payload, error) {
	var text []byte
	if v.Events {
		events := load.NewEvents(defaultSeed)
		for range payloadEvents {
			text = events.Append(text)
		}
		return load.NewLinesPayload(text, run, stamp)
	}
	if v.File == "" {
		return load.NewPayload(int(v.Size), run, stamp, v.Random), nil
	}
	f, err := os.Open(v.File)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err = io.ReadAll(io.LimitReader(f, maxPayloadFile+1))
	if err != nil || len(text) > maxPayloadFile {
		return nil, cmp.Or(err, fmt.Errorf("%s is larger than %d MiB", v.File, maxPayloadFile>>20))
	}
	return load.NewLinesPayload(text, run, stamp)
}
