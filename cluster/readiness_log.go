package cluster

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"kserver/cluster/metrics"
)

const (
	// readinessCheckInterval is longer than a routine start or election, which therefore logs nothing.
	readinessCheckInterval = 3 * time.Second
	// readinessRepeatInterval is how often the log repeats what a node waits for. From then on the line is a warning.
	readinessRepeatInterval = 30 * time.Second
)

// readinessLog tells the operator what a node waits for while it is not ready.
type readinessLog struct {
	logger *slog.Logger
	since  time.Time // of the first check in a row that failed; zero if the last one passed
	logged time.Time // of the last line since then
	check  string    // the condition that this line named
}

// watch checks the conditions until ctx ends.
func (l *readinessLog) watch(ctx context.Context, conditions func() []metrics.Condition) {
	ticker := time.NewTicker(readinessCheckInterval)
	defer ticker.Stop()
	l.note(conditions(), time.Now())
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-ticker.C:
			l.note(conditions(), now)
		}
	}
}

// note logs the first condition that fails, if the previous check failed too. The later ones depend on it.
func (l *readinessLog) note(conditions []metrics.Condition, now time.Time) {
	at := slices.IndexFunc(conditions, func(c metrics.Condition) bool { return c.Problem != "" })
	lasted := now.Sub(l.since).Round(time.Second)
	switch {
	case at < 0:
		if !l.logged.IsZero() {
			l.logger.Info("this node is ready", "after", lasted)
		}
		*l = readinessLog{logger: l.logger}
	case l.since.IsZero():
		l.since = now
	case conditions[at].Name != l.check || now.Sub(l.logged) >= readinessRepeatInterval:
		l.logged, l.check = now, conditions[at].Name
		level := slog.LevelInfo
		if lasted >= readinessRepeatInterval {
			level = slog.LevelWarn
		}
		l.logger.Log(context.Background(), level, "this node is not ready", "check", l.check, "reason", conditions[at].Problem, "for", lasted)
	}
}
