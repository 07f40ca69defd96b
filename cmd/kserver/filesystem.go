package main

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"kserver/cluster/configs"
	"kserver/cmd/kserver/internal/doctor"
)

// prepareDirs creates the data directories and logs their problems. An unusable directory is an error
// only if it is the first directory, which holds the metadata. The broker starts without any other
// unusable directory, as Kafka does. A full disk is not an error, because only a running broker can
// delete records.
func prepareDirs(dirs []string, logger *slog.Logger) error {
	for i, dir := range dirs {
		err := prepareDir(dir)
		warning := ""
		if err == nil {
			warning, err = fileSystemWarning(dir)
		}
		switch {
		case err == nil && warning == "":
		case err == nil:
			logger.Warn(warning)
		case errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT):
			logger.Warn("a data directory is full", "dir", dir, "err", err)
		case i > 0:
			logger.Error("a data directory cannot be used, its partitions are offline", "dir", dir, "err", err)
		default:
			return err
		}
	}
	return nil
}

// emptyDirs returns the data directories that are empty, apart from the lost+found of a dedicated
// disk.
func emptyDirs(dirs []string) (empty []string) {
	for _, dir := range dirs {
		entries, err := os.ReadDir(dir)
		missing := errors.Is(err, fs.ErrNotExist)
		if missing || err == nil && !slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() != "lost+found" }) {
			empty = append(empty, dir)
		}
	}
	return empty
}

// dirsAreDefault reports whether the log directories were left at their default.
func dirsAreDefault(b *configs.Broker) bool {
	return b.Storage.Dirs[0] != b.Storage.MetadataDir && !slices.ContainsFunc(b.Effective(), func(e configs.Effective) bool {
		return (e.Def.Name == "log.dirs" || e.Def.Name == "log.dir") && e.Layer != configs.FromDefault
	})
}

// prepareDir creates a data directory and checks that it is writable. The error includes the remedy.
func prepareDir(dir string) error {
	failed := func(step string, err error) error {
		advice := "choose another directory"
		if errors.Is(err, fs.ErrPermission) {
			facts, remedy := doctor.Denied(absolute(dir))
			advice = facts + ": " + remedy + ", or " + advice
		}
		return fmt.Errorf("cannot %s the data directory %s: %w; %s", step, absolute(dir), reason(err), advice)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return failed("create", err)
	}
	probe, err := os.CreateTemp(dir, ".kserver-write-check-")
	if err == nil {
		err = errors.Join(probe.Close(), os.Remove(probe.Name()))
	}
	if err != nil {
		return failed("write to", err)
	}
	return nil
}

// reason removes the path from a file system error, because the message already has it.
func reason(err error) error {
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		return e.Err
	}
	return err
}

// fileSystemWarning returns a warning if the file system of a data directory may lose data, or "".
// Such file systems are allowed, because tests and short-lived brokers use them.
func fileSystemWarning(dir string) (string, error) {
	magic, err := fileSystemOf(dir)
	return warningFor(magic, dir), err
}

// checkJournalDir refuses a commit journal in memory for data directories that survive a reboot. They would
// lose acknowledged records with it. The engine reports a directory that cannot be used.
func checkJournalDir(journal string, dirs []string) error {
	onDisk := func(dir string) bool {
		magic, err := fileSystemOf(dir)
		return err == nil && !inMemory(magic)
	}
	if magic, _ := fileSystemOf(journal); inMemory(magic) && slices.ContainsFunc(dirs, onDisk) {
		return fmt.Errorf("log.journal.dir %s is on an in-memory file system, so a power loss would lose acknowledged records: "+
			"choose a directory on a disk, or remove the key", journal)
	}
	return nil
}

// fileSystemOf returns the magic number of a directory's file system.
func fileSystemOf(dir string) (int64, error) {
	var stat unix.Statfs_t
	for {
		err := unix.Statfs(dir, &stat)
		if err == nil {
			return int64(stat.Type), nil
		}
		if !errors.Is(err, unix.EINTR) {
			return 0, fmt.Errorf("statfs %s: %w", dir, err)
		}
	}
}

func inMemory(magic int64) bool { return magic == unix.TMPFS_MAGIC || magic == unix.RAMFS_MAGIC }

func warningFor(magic int64, dir string) string {
	if inMemory(magic) {
		return fmt.Sprintf("%s is on an in-memory file system: a reboot loses all records, even acknowledged ones", dir)
	}
	switch magic {
	case unix.NFS_SUPER_MAGIC, unix.SMB_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC, unix.AFS_SUPER_MAGIC,
		unix.CODA_SUPER_MAGIC, unix.NCP_SUPER_MAGIC, unix.V9FS_MAGIC, unix.CEPH_SUPER_MAGIC:
		return fmt.Sprintf("%s is on a network file system: locks and fsync may not guarantee durability; use a local disk", dir)
	case unix.FUSE_SUPER_MAGIC:
		return fmt.Sprintf("%s is on a FUSE file system: fsync may not reach the disk", dir)
	case unix.OVERLAYFS_SUPER_MAGIC:
		return fmt.Sprintf("%s is in the container's writable layer: removing the container loses all records; mount a volume there", dir)
	}
	return ""
}
