package main

import (
	"log/slog"
	"strings"
	"testing"
)

func TestDerivedLoggersFollowTheLevel(t *testing.T) {
	t.Parallel()
	for _, style := range []logStyle{{}, {journal: true}} {
		var out strings.Builder
		logger := style.logger(&out, slog.LevelInfo)
		derived := logger.With("a", 1)
		derived.Debug("before")
		levelOf(logger).Set(slog.LevelDebug)
		derived.Debug("after")
		if strings.Contains(out.String(), "before") || !strings.Contains(out.String(), "after") {
			t.Errorf("%+v: %q", style, out.String())
		}
	}
}
