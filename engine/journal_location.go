package engine

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"kserver/engine/internal/ondisk"
	"kserver/engine/journal"
	"kserver/engine/vfs"
)

// With Config.JournalDir, the frames of each log directory are in a subdirectory there, named by its directory id.

// journalDir returns Config.JournalDir if it applies to the directory.
func (d *logDir) journalDir() string {
	if !slices.Contains(d.m.cfg.Dirs, d.Path) {
		return ""
	}
	return d.m.cfg.JournalDir
}

func (d *logDir) journalLocation() journal.Location {
	p := journal.Location{LogDir: d.Path}
	if d.journalDir() != "" {
		p.FrameDir = filepath.Join(d.m.cfg.JournalDir, ondisk.UUIDText(d.meta.DirectoryID))
	}
	return p
}

// lockJournals keeps a running copy of a log directory from replaying and removing the frames of the original.
func (m *LogManager) lockJournals() error {
	for _, d := range m.dirs {
		if d.Offline() != nil || d.journalDir() == "" {
			continue
		}
		path := d.journalLocation().FrameDir + ondisk.LockFile
		lock, err := m.fs.Lock(path)
		switch {
		case errors.Is(err, vfs.ErrLocked):
			return fmt.Errorf("%w: %s", ErrLocked, path)
		case vfs.IsNotExist(err):
			return fmt.Errorf("log.journal.dir %s does not exist: mount its disk, or create the directory", m.cfg.JournalDir)
		case err != nil:
			return fmt.Errorf("log.journal.dir: %w. Repair its disk, or delete that key: a log directory that needs the journal then says so", err)
		}
		d.journalLock = lock
	}
	return nil
}
