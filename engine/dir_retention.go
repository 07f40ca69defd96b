package engine

import (
	"errors"

	"kserver/engine/internal/partlog"
)

// RunRetention deletes the segments that exceed their topic's retention settings. Each call loads at
// most partlog.BackgroundLoads logs of each directory that have not been used since startup.
func (m *LogManager) RunRetention() (err error) {
	for _, d := range m.dirs {
		_, failed := d.retain()
		err = errors.Join(err, failed)
	}
	return err
}

// retain is RunRetention for one directory. more means that it may have left out logs that are not loaded.
func (d *logDir) retain() (more bool, _ error) {
	var errs []error
	loads := partlog.BackgroundLoads
	for _, l := range partlog.SortLogs(d.Logs()) {
		if d.Offline() != nil || !partlog.ViewOf(l).LoadForBackground(&loads) {
			continue
		}
		if err := partlog.ControlOf(l).ApplyRetention(); err != nil && !errors.Is(err, ErrLogClosed) {
			errs = append(errs, err)
		}
	}
	return loads == 0, errors.Join(errs...)
}

// retainPeriodically runs a pass and schedules the next. Until all logs are loaded, it only pauses for as long as a pass takes.
func (d *logDir) retainPeriodically() {
	began, pause := d.Clock.Now(), d.m.cfg.RetentionCheckInterval
	more, err := d.retain()
	d.m.env.LogBackgroundError(err)
	if more {
		pause = min(pause, d.Clock.Now().Sub(began))
	}
	d.Deletions.After(pause, d.retainPeriodically)
}
