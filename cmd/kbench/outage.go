package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"kserver/cmd/kbench/internal/load"
	"kserver/cmd/kbench/internal/pace"
)

// The real driver retries for ever, so a dead broker would look like a slow one, or like an empty topic.

// outageCheck is how long a run may go without any record before kbench asks whether the cluster is there.
const outageCheck = time.Second

// errOutage is the error of a run whose cluster has stopped serving the topic.
var errOutage = errors.New("the cluster stopped serving the topic")

// watchForOutage runs f, and ends it if the meters, if any, stall because of an outage. It checks once more afterwards.
func (t *target) watchForOutage(ctx context.Context, meters []*load.Meter, f func(context.Context) error) error {
	running, stop := context.WithCancel(ctx)
	defer stop()
	outage := make(chan error, 1)
	go func() {
		defer stop()
		outage <- t.awaitOutage(running, meters)
	}()
	err := f(running)
	stop()
	if found := <-outage; found != nil {
		return found
	}
	if err != nil {
		return err
	}
	return t.serving(ctx)
}

// awaitOutage returns errOutage, or nil when ctx ends.
func (t *target) awaitOutage(ctx context.Context, meters []*load.Meter) error {
	for before := int64(0); pace.Sleep(ctx, outageCheck) == nil; {
		var records int64
		for _, m := range meters {
			records += m.Counts().AllRecords
		}
		if records == before {
			if err := t.serving(ctx); err != nil {
				return err
			}
		}
		before = records
	}
	return nil
}

// serving returns errOutage unless all leaders respond within the timeout, or ctx ends before.
func (t *target) serving(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, t.timeout)
	defer cancel()
	cause := t.awaitLeaders(limited)
	if cause == nil || ctx.Err() != nil {
		return nil
	}
	if errors.Is(cause, context.DeadlineExceeded) {
		cause = errors.New("no response")
	}
	return fmt.Errorf("%w for %v (--timeout): %w", errOutage, t.timeout, cause)
}
