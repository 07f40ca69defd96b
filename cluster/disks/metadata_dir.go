package disks

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/protocol"
)

const (
	// metadataPointer is a file in each of log.dirs with the path of a separate metadata.log.dir.
	metadataPointer = "kserver-metadata-dir"
	maxPointerBytes = 4096
)

// MetadataDir protects a node from starting without its metadata log, for example because
// metadata.log.dir has changed or its disk is not mounted.
type MetadataDir struct {
	Broker *configs.Broker
	FS     vfs.FS
}

// Check returns an error if startup would create an empty metadata log although the node has a
// metadata log elsewhere. It runs before the directories are opened, so the failed start changes
// nothing.
func (m MetadataDir) Check() error {
	s := &m.Broker.Storage
	stat := func(dir, name string) error {
		_, err := m.FS.Stat(filepath.Join(dir, name))
		return err
	}
	const log, identity = protocol.ClusterMetadataTopic + "-0", engine.MetaPropertiesFile
	if m.separate() == "" && !slices.ContainsFunc(s.Dirs, func(dir string) bool { return stat(dir, log) == nil }) {
		for _, dir := range s.Dirs {
			if last := m.readPointer(dir); last != "" {
				return fmt.Errorf("the metadata log is not in log.dirs, but was in %s at the last start: set metadata.log.dir=%[1]s. "+
					"If it is permanently lost, delete the file %s in each of log.dirs", last, metadataPointer)
			}
		}
	}
	if s.MetadataDir == "" {
		return nil
	}
	others := s.AllDirs()[1:]
	for _, dir := range others {
		if stat(dir, log) == nil {
			return fmt.Errorf("metadata.log.dir is %s, but the metadata log is in %s: set metadata.log.dir=%[2]s, "+
				"or move %s there after a clean stop", s.MetadataDir, dir, filepath.Join(dir, log))
		}
	}
	// A separate metadata.log.dir gets its meta.properties first, so an interrupted first start does not
	// trigger this check.
	unused := errors.Is(stat(s.MetadataDir, identity), fs.ErrNotExist) && errors.Is(stat(s.MetadataDir, log), fs.ErrNotExist)
	if !unused || m.separate() == "" {
		return nil
	}
	for _, dir := range others {
		var ifGone string
		switch {
		case !m.Broker.JoinsCluster() && stat(dir, identity) == nil:
			ifGone = "you can form a new cluster in empty directories"
		case !m.Broker.Roles.Broker && m.readPointer(dir) != "":
			// A dedicated controller has no partitions, so nothing would stop it from forming an empty
			// cluster with the old cluster id.
			ifGone = "and another controller has it, delete the file " + metadataPointer + " in each of log.dirs"
		default:
			continue
		}
		return fmt.Errorf("metadata.log.dir %s is empty, but this node has used %s before: is its disk mounted? "+
			"If the metadata is permanently lost, %s", s.MetadataDir, dir, ifGone)
	}
	return nil
}

// separate returns metadata.log.dir, or "" if it is not set or is one of log.dirs.
func (m MetadataDir) separate() string {
	if s := &m.Broker.Storage; !slices.Contains(s.Dirs, s.MetadataDir) {
		return s.MetadataDir
	}
	return ""
}

// readPointer returns the path in the metadataPointer file of dir, or "" if there is no such file. The
// engine reports a directory that cannot be read.
func (m MetadataDir) readPointer(dir string) string {
	text, _ := vfs.ReadFile(m.FS, filepath.Join(dir, metadataPointer), maxPointerBytes)
	return string(text)
}

// UpdatePointers records where the metadata log is. A failure only weakens
// Check, so it is not fatal.
func (m MetadataDir) UpdatePointers(logs *engine.LogManager, logger *slog.Logger) {
	want := m.separate()
	for _, d := range logs.PartitionDirs() {
		var err error
		switch path := filepath.Join(d.Path, metadataPointer); {
		case d.Err != nil || m.readPointer(d.Path) == want:
		case want == "":
			err = m.FS.Remove(path)
		default:
			err = vfs.ReplaceFileDurably(m.FS, d.Path, path, []byte(want))
		}
		if err != nil {
			logger.Warn("cannot record the location of the metadata log", "dir", d.Path, "err", err)
		}
	}
}

// Missing returns an error if the node has partitions but no metadata log. A single node must
// not form a new cluster in that state. A node with other controllers gets the metadata from them.
func (m MetadataDir) Missing(logs *engine.LogManager) error {
	log, found := logs.Log(engine.TopicPartition{Topic: protocol.ClusterMetadataTopic})
	// In a cluster, an earlier start without the metadata leaves an empty log.
	// A log that does not load is reported when the node opens it.
	if found && !errors.Is(log.Err(), engine.ErrCorrupt) && (!m.Broker.JoinsCluster() || log.Load() != nil || log.LogEndOffset() > 0) {
		return nil
	}
	_, err := Compare(metadata.NewImage(""), m.Broker.NodeID, TakeInventory(logs), nil)
	return err
}
