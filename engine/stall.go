package engine

import (
	"time"

	"kserver/engine/internal/disk"
)

// watchForStalls starts the directory's probes. The directory of the metadata log is not isolated, because the node cannot work
// without it.
func (d *logDir) watchForStalls() {
	cfg := &d.m.cfg
	if cfg.StallTimeout <= 0 {
		return
	}
	watch := disk.WatchConfig{
		Timeout: cfg.StallTimeout, WhenIdle: cfg.JoinsCluster, OnStalled: cfg.OnStalled, Needed: cfg.Needed,
		DependsOn: d.Committer.OtherDevice,
	}
	if len(cfg.Dirs) > 1 && d != d.m.metadataDir() {
		watch.Writers, watch.WhenIdle = max(1, cfg.WritersPerDir), true
	}
	d.Watch(watch)
}

// DiskWait reports how long appends and commits have made no progress, as the maximum over the log
// directories that are not isolated. Blocked appends also block their callers, which may be event loops. DiskWait never
// blocks.
func (m *LogManager) DiskWait() (appends, commits time.Duration) {
	for _, d := range m.dirs {
		if d.Offline() == nil && !d.Isolated() {
			appends, commits = max(appends, d.Appends.Wait()), max(commits, d.Commits.Wait())
		}
	}
	return appends, commits
}

// RecentCommitWait returns the longest time that a commit has taken in about the last ten seconds, in the directories
// that are not isolated. It never blocks.
func (m *LogManager) RecentCommitWait() (longest time.Duration) {
	for _, d := range m.dirs {
		if d.Offline() == nil && !d.Isolated() {
			_, _, wait := d.Commits.Stats()
			longest = max(longest, wait)
		}
	}
	return longest
}

// Stalled reports whether a disk that the whole node depends on is hanging or was hanging recently: that of a
// directory that is not isolated. It never blocks.
func (m *LogManager) Stalled() bool { return m.env.Stalled() }
