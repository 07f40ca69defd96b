//go:build e2e

package main

import (
	"context"
	"strings"
	"testing"
)

func TestInterruptedBeforeTheRun(t *testing.T) {
	t.Parallel()
	address := startForReplay(t)
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	for _, command := range []string{"produce", "e2e", "capacity", "rebalance", "compact"} {
		err := run(ctx, newRootCommand(), []string{command, "-b", address})
		if exitCode(err) != exitInterrupted || !strings.Contains(err.Error(), "interrupted") {
			t.Errorf("%s: %v", command, err)
		}
	}
}
