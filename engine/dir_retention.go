package engine

import "errors"

// backgroundLoads limits how many unused logs one retention pass or one cleaner scan may load. Loading
// thousands at once would delay client I/O, and the work on the logs that are in use.
const backgroundLoads = 500

// loadForBackground loads the log for a background pass and reports whether it is usable. left is the
// pass's remaining budget of loads. An unrecovered log is left to the recoverer.
func (l *Log) loadForBackground(left *int) bool {
	if !l.isLoaded() {
		if *left == 0 || l.loadState() == unrecovered && !l.dir().recoverer.finished.Load() || l.load() != nil {
			return false
		}
		*left--
	}
	// Retention and compaction stop at the high watermark, and after a crash that of the checkpoint is old.
	if listener, ok := l.currentListener().(LazyListener); ok {
		return listener.Activate() == nil
	}
	return true
}

// RunRetention deletes the segments that exceed their topic's retention settings. Each call loads at
// most backgroundLoads logs of each directory that have not been used since startup.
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
	loads := backgroundLoads
	for _, l := range sortedLogs(d.logs()) {
		if d.Offline() != nil || !l.loadForBackground(&loads) {
			continue
		}
		if err := (retention{l}).apply(); err != nil && !errors.Is(err, ErrLogClosed) {
			errs = append(errs, err)
		}
	}
	return loads == 0, errors.Join(errs...)
}

// retainPeriodically runs a pass and schedules the next. Until all logs are loaded, it only pauses for as long as a pass takes.
func (d *logDir) retainPeriodically() {
	began, pause := d.Clock.Now(), d.m.cfg.RetentionCheckInterval
	more, err := d.retain()
	if d.m.logBackgroundError(err); more {
		pause = min(pause, d.Clock.Now().Sub(began))
	}
	d.deletions.After(pause, d.retainPeriodically)
}
