package engine

// SetCleanerConfig changes how logs are compacted; Disabled keeps the value that it had at startup.
func (m *LogManager) SetCleanerConfig(cfg CleanerConfig) error {
	cfg.EnsureDefaults()
	if err := cfg.Validate(); err != nil {
		return err
	}
	m.cleaner.Configure(cfg)
	return nil
}

// RunCompaction compacts all logs that are due, on the caller's goroutine, and returns the first
// error. It skips logs that a cleaner thread is compacting.
//
// Errors: ErrStorage (with ErrDiskFull when there was no space), ErrCorrupt.
func (m *LogManager) RunCompaction() error { return m.cleaner.CleanAll() }

// CleanerStats counts the compactions of all directories.
func (m *LogManager) CleanerStats() CleanerStats { return m.cleaner.Stats() }

// cleanerHost implements cleaner.Host.
type cleanerHost struct{ *LogManager }

func (m cleanerHost) Moving(l *Log) bool { return m.mover.copying.Load() == l }

func (m cleanerHost) FindDamage(l *Log) { m.scrub.CheckLog(l) }
