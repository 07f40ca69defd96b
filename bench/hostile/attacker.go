package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"kserver/bench/internal/beside"
	"kserver/cmd/kbench/process"
)

// The attack runs in a separate process with a lower priority, so that it does not take CPU time
// from the broker or the well-behaved client. It reads orders from its standard input, one JSON
// value each, and responds to each with its counts. At the end of the input, or on an order without
// a kind, it closes the connections that it holds.

// order names a kind of attack to run; an empty kind ends the attack.
type order struct {
	Kind   string
	Inputs int
}

// counts are the outcomes of the inputs of one kind.
type counts struct {
	Inputs, Answered, Closed, Silent, Refused int64
	Strange                                   int64 // responses that are invalid for any broker
	CPU                                       time.Duration
}

// newAttackCommand is the attacking process.
func newAttackCommand() *cobra.Command {
	return beside.Command("attack ADDRESS SEED", cobra.ExactArgs(2), func(cmd *cobra.Command, args []string) error {
		seed, err := strconv.ParseUint(args[1], 10, 64)
		if err != nil {
			return err
		}
		return obey(cmd.Context(), args[0], seed, cmd.InOrStdin(), cmd.OutOrStdout())
	})
}

// obey reads orders and executes each.
func obey(ctx context.Context, addr string, seed uint64, in io.Reader, out io.Writer) error {
	holds := newHolds(ctx)
	defer holds.release()
	dec, enc := json.NewDecoder(in), json.NewEncoder(out)
	for {
		var o order
		if err := dec.Decode(&o); err != nil {
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		}
		var c counts
		if i := slices.IndexFunc(kinds, func(k kind) bool { return k.name == o.Kind }); i >= 0 {
			a := &attack{ctx: ctx, addr: addr, name: o.Kind, seed: seed, holds: holds}
			kinds[i].run(a, o.Inputs)
			c = counts{
				Inputs: a.inputs.Load(), Answered: a.answered.Load(), Closed: a.closed.Load(), Silent: a.silent.Load(),
				Refused: a.refused.Load(), Strange: a.strange.Load(),
			}
		} else {
			holds.release()
		}
		c.CPU = process.Self()
		if err := enc.Encode(c); err != nil {
			return err
		}
	}
}

// attacker is the parent's handle of the attacking process. It is not safe for concurrent use.
type attacker struct {
	process *beside.Process
	enc     *json.Encoder
	dec     *json.Decoder
}

func startAttacker(addr string, seed uint64, nice int) (*attacker, error) {
	p, err := beside.Start(nice, "attack", addr, strconv.FormatUint(seed, 10))
	if err != nil {
		return nil, err
	}
	return &attacker{process: p, enc: json.NewEncoder(p.In), dec: json.NewDecoder(p.Out)}, nil
}

// attack runs one kind to its end.
func (a *attacker) attack(kind string, inputs int) (c counts, err error) {
	if err := a.enc.Encode(order{kind, inputs}); err != nil {
		return c, fmt.Errorf("%s: the attacker has exited: %w", kind, err)
	}
	if err := a.dec.Decode(&c); err != nil {
		return c, fmt.Errorf("%s: the attacker has exited: %w", kind, err)
	}
	return c, nil
}

// release closes all held connections and returns the attacker's CPU time.
func (a *attacker) release() (time.Duration, error) {
	c, err := a.attack("", 0)
	return c.CPU, err
}

// stop ends the process.
func (a *attacker) stop() error {
	return a.process.Stop()
}
