package doctor

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"kserver/cluster/configs"
	"kserver/cluster/tier/backup"
	"kserver/cmd/kserver/internal/probe"
	"kserver/engine/objstore"
)

// protection names the topics in the backup of the metadata whose records do not reach the bucket.
func protection(ctx context.Context, store objstore.Store) []Finding {
	const check, shown = "backed-up topics", 10
	m, err := backup.LoadMetadata(ctx, store)
	if errors.Is(err, objstore.ErrNotFound) {
		return []Finding{{Warning, check, "none: the bucket has no metadata yet", "if the cluster has run for a minute, see kserver cluster health"}}
	} else if err != nil {
		return []Finding{{Problem, check, err.Error(), "see kserver restore verify"}}
	}
	var unprotected []string
	level := OK
	for t := range m.Image.Topics() {
		if p := configs.ProtectionOf(t.Configs, m.Defaults != nil && m.Defaults.Compact); !t.Internal && p != configs.Protected {
			if unprotected = append(unprotected, t.Name); p == configs.Unprotected {
				level = Warning
			}
		}
	}
	if len(unprotected) == 0 {
		return []Finding{ok(check, "all")}
	}
	f := Finding{level, check, fmt.Sprintf("all but %d: %s", len(unprotected), strings.Join(unprotected[:min(len(unprotected), shown)], ", ")), ""}
	if level == Warning {
		f.Advice = "set log.remote.storage.enable=true on the brokers, or remote.storage.enable on each topic"
	}
	return []Finding{f}
}

// backupAge asks the running broker for the age of the oldest change that each kind of backup lacks.
func backupAge(ctx context.Context, b *configs.Broker) Finding {
	const check = "backup age"
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	lags, err := probe.BackupLags(ctx, b)
	if err != nil {
		return ok(check, "not checked: it needs a running broker with metrics.listeners; kserver cluster health shows it too")
	}
	f, r := ok(check, ""), &b.Remote
	var parts []string
	for _, kind := range []string{"records", "snapshots", "offsets", "metadata"} {
		parts = append(parts, fmt.Sprint(kind, " ", lags[kind].Round(time.Second)))
		if r.MaxUploadDelay >= 0 && lags[kind] > 2*(r.MaxUploadDelay+r.BackupInterval)+time.Minute {
			f.Level, f.Advice = Warning, "the broker's log says why it is overdue"
		}
	}
	f.Result = strings.Join(parts, ", ")
	return f
}
