package engine

// UsesFiles reports whether the segments keep at least n files open even after the idle ones above
// MaxOpenFiles are closed. Each Range that has not been released keeps the files of its segment open.
// n must exceed MaxOpenFiles. UsesFiles does not wait for the disk, and takes no lock
// while the open files are within MaxOpenFiles.
func (m *LogManager) UsesFiles(n int) bool { return m.env.Pool.Uses(n) }

// OpenFiles is how many segment and index files are open.
func (m *LogManager) OpenFiles() int { return m.env.Pool.OpenFiles() }

// journalCrowded reports whether the directory's journal must be flushed because it keeps so many segments open. Such a segment needs
// only its log file, so the indexes give way. A directory may exceed an equal share while the others leave theirs unused.
func (d *logDir) journalCrowded(segments int) bool {
	cfg, all := &d.m.cfg, 0
	each := cfg.MaxOpenFiles - cfg.MaxOpenFiles/8
	together := max(each, cfg.MaxJournaledFiles)
	for _, other := range d.m.dirs {
		all += other.Committer.Journaled()
	}
	crowded := segments > each || all > together && segments > together/len(cfg.Dirs)
	if crowded {
		d.crowding.Do(func() {
			d.Logger.Warn("more partitions are written than files may stay open, so commits need more syncs: "+
				"raise the limit of open files or log.max.open.files", "dir", d.Path, "segments", segments)
		})
	}
	return crowded
}
