package engine

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/partlog"
	"kserver/engine/vfs"
)

func (m *LogManager) openDirs() error {
	var errs []error
	paths := m.cfg.Dirs
	if dir := m.cfg.MetadataDir; dir != "" && !slices.Contains(paths, dir) {
		paths = append([]string{dir}, paths...)
	}
	for _, path := range paths {
		d := newLogDir(m, path)
		m.dirs, m.env.Dirs = append(m.dirs, d), append(m.env.Dirs, d.Dir)
		err := d.open()
		if errors.Is(err, ErrLocked) || errors.Is(err, errWrongOwner) || vfs.IsShortage(err) {
			return err
		}
		if err != nil {
			errs = append(errs, d.Fail(err))
		}
	}
	if !m.usable() {
		return errors.Join(errs...)
	}
	if err := m.ensureMetaProperties(); err != nil {
		return err
	}
	if err := m.lockJournals(); err != nil {
		return err
	}
	m.finishMoves()
	for _, d := range m.dirs {
		if d.Offline() != nil {
			continue
		}
		if err := d.openLogs(); err != nil {
			if d.Offline() == nil {
				return err
			}
			errs = append(errs, err)
		}
	}
	for _, d := range m.dirs {
		if d.Offline() == nil {
			d.readDamage()
			d.findMissing()
		}
	}
	if !m.usable() {
		return errors.Join(errs...)
	}
	return nil
}

// usable reports whether at least one directory for partitions is online. If Config.MetadataDir is
// set, that directory must be online too.
func (m *LogManager) usable() bool {
	online := slices.ContainsFunc(m.partitionDirs(), func(d *logDir) bool { return d.Offline() == nil })
	return online && (m.cfg.MetadataDir == "" || m.metadataDir().Offline() == nil)
}

// errWrongOwner: a log directory belongs to another node or cluster.
var errWrongOwner = errors.New("log directory belongs to another node or cluster")

// open locks the directory and reads meta.properties and the checkpoints.
func (d *logDir) open() error {
	fsys := d.FS
	if err := disk.MakeDirDurably(fsys, d.Path); err != nil {
		return err
	}
	lock, err := fsys.Lock(filepath.Join(d.Path, ondisk.LockFile))
	if errors.Is(err, vfs.ErrLocked) {
		return fmt.Errorf("%w: %s", ErrLocked, d.Path)
	}
	if err != nil {
		return err
	}
	d.lock = lock
	meta, found, err := ondisk.ReadMetaProperties(fsys, d.Path)
	if err != nil {
		return err
	}
	if found {
		if meta.NodeID != d.m.cfg.NodeID {
			return fmt.Errorf("%w: %s has node.id %d, not %d", errWrongOwner, d.Path, meta.NodeID, d.m.cfg.NodeID)
		}
		if d.m.cfg.ClusterID == "" {
			d.m.cfg.ClusterID = meta.ClusterID
		}
		if meta.ClusterID != d.m.cfg.ClusterID && meta.ClusterID != "" {
			return fmt.Errorf("%w: %s has cluster.id %s, not %s", errWrongOwner, d.Path, meta.ClusterID, d.m.cfg.ClusterID)
		}
	}
	d.meta, d.fresh = meta, !found
	epoch, clean := readCleanShutdown(fsys, d.Path)
	d.previousEpoch, d.markedClean, d.unclean = epoch, clean, !clean
	d.readEvidence()
	d.readLeaderNotes()
	if err := d.readCheckpoints(); err != nil {
		return err
	}
	d.TendBallast(d.lastResort())
	d.CheckSpace()
	return nil
}

// ensureMetaProperties writes meta.properties in the directories where it is missing or incomplete. A
// directory with partitions but without the file has lost it; the file is recreated only if the
// cluster id is known from the configuration or another directory.
func (m *LogManager) ensureMetaProperties() error {
	known := m.cfg.ClusterID != ""
	if !known && !m.cfg.JoinsCluster {
		m.cfg.ClusterID = ondisk.UUIDText(m.cfg.newUUID())
	}
	for _, d := range m.dirs {
		switch {
		case d.Offline() != nil || !d.fresh || !d.holdsPartitions():
		case !known:
			unknown := "If the id is lost, use a new one, such as " + ondisk.UUIDText(m.cfg.newUUID())
			if m.cfg.JoinsCluster {
				unknown = "Run kserver cluster against another node to see the id"
			}
			return fmt.Errorf("%s holds partitions but no %s, which identifies their cluster: restore the file, or start "+
				"with cluster.id set to the id of the cluster. %s", d.Path, ondisk.MetaPropertiesFile, unknown)
		default:
			m.logger.Warn("recreating the missing "+ondisk.MetaPropertiesFile+" of a log directory that holds partitions", "dir", d.Path)
		}
	}
	for _, d := range m.dirs {
		if d.Offline() != nil || !d.fresh && d.meta.DirectoryID != [16]byte{} && d.meta.ClusterID == m.cfg.ClusterID {
			continue
		}
		d.meta.NodeID, d.meta.ClusterID = m.cfg.NodeID, m.cfg.ClusterID
		if d.meta.DirectoryID == [16]byte{} {
			d.meta.DirectoryID = m.cfg.newUUID()
		}
		if err := d.writeMeta(); err != nil {
			return err
		}
	}
	m.clusterID.Store(&m.cfg.ClusterID)
	return nil
}

// SetClusterID writes the id of the cluster that this node has joined to meta.properties. It is an error if the
// log directories belong to another one. One goroutine at a time may call it.
func (m *LogManager) SetClusterID(id string) error {
	if known := m.ClusterID(); known != "" {
		if known != id {
			return fmt.Errorf("%w: the log directories have cluster.id %s, but the cluster has %s", errWrongOwner, known, id)
		}
		return nil
	}
	for _, d := range m.dirs {
		if d.Offline() != nil {
			continue
		}
		d.meta.ClusterID = id
		if err := d.writeMeta(); err != nil {
			return err
		}
	}
	m.clusterID.Store(&id)
	return nil
}

// writeMeta writes meta.properties. A failure takes the directory offline, and is returned only if the node
// cannot do without it.
func (d *logDir) writeMeta() error {
	err := d.FS.Outlast(func() error { return d.meta.Write(d.FS, d.Path) })
	if err == nil {
		return nil
	}
	if err = d.Fail(err); d == d.m.metadataDir() || !d.m.usable() {
		return err
	}
	return nil
}

// holdsPartitions reports whether the directory contains a partition directory. It returns false if
// the directory is unreadable; a later step reports that error.
func (d *logDir) holdsPartitions() bool {
	entries, err := d.FS.List(d.Path)
	return err == nil && slices.ContainsFunc(entries, func(e vfs.Entry) bool {
		_, ok := ondisk.ParsePartitionDir(e.Name)
		return e.Dir && ok
	})
}

// openLogs replays the commit journal and then lists the directory's partitions, without loading them.
func (d *logDir) openLogs() error {
	if err := d.FS.Outlast(d.replayJournal); err != nil {
		return d.Fail(err)
	}
	entries, err := d.FS.List(d.Path)
	if err != nil {
		return d.Fail(err)
	}
	d.FindTruncated(entries)
	var retired []string
	for _, e := range entries {
		path := filepath.Join(d.Path, e.Name)
		if e.Dir {
			d.retired.Note(e.Name)
		}
		if name, deleted := strings.CutSuffix(e.Name, ondisk.DeleteDirSuffix); e.Dir && deleted {
			if tp, ok := ondisk.ParsePartitionDir(name); ok { // renamed by an operator: our own names include an id
				d.losses.givenUp = append(d.losses.givenUp, tp)
			} else {
				retired = append(retired, path)
			}
			continue
		}
		tp, ok := ondisk.ParsePartitionDir(e.Name)
		if !e.Dir || !ok {
			continue
		}
		if first, found := d.m.logs[tp]; found {
			if err := d.noteDuplicate(first); err != nil {
				return err
			}
			continue
		}
		source := partlog.FoundClean
		if d.unclean || slices.Contains(d.arrived, tp) {
			source = partlog.FoundUnclean
		}
		d.admit(tp, nil, partlog.FoundLogConfig(), source)
	}
	d.removeRetired(0, retired...)
	if d.unclean {
		d.Recoverer.Logs = partlog.SortLogs(d.Logs())
	}
	if err := d.noteCleanShutdown(); err != nil {
		return d.Fail(err)
	}
	if !d.markedClean {
		return d.SyncNames() // a killed process may have removed the marker, or renamed a log, without a sync
	}
	// Remove the clean shutdown marker, so that a crash from now on is detected.
	if err := d.FS.Remove(filepath.Join(d.Path, ondisk.CleanShutdownFile)); err != nil {
		return d.Fail(err)
	}
	return d.SyncNames()
}
