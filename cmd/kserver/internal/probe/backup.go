package probe

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	"kserver/cluster/configs"
)

// BackupLags returns the broker's kserver_tier_backup_lag_seconds, by kind. It needs metrics.listeners.
func BackupLags(ctx context.Context, b *configs.Broker) (map[string]time.Duration, error) {
	text, err := Get(ctx, b, "/metrics", maxMetrics)
	if err != nil {
		return nil, err
	}
	lags := map[string]time.Duration{}
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, `kserver_tier_backup_lag_seconds{kind="`); ok {
			kind, value, _ := strings.Cut(strings.TrimSpace(rest), `"} `)
			seconds, err := strconv.ParseFloat(value, 64)
			if err != nil {
				return nil, err
			}
			lags[kind] = time.Duration(seconds * float64(time.Second))
		}
	}
	if len(lags) == 0 {
		return nil, errors.New("the broker does not report the age of its backup")
	}
	return lags, nil
}
