package configs

import (
	"fmt"
	"slices"
	"strings"
)

const (
	// CordonedDirsKey lists the log directories that get no new replicas (KIP-1066).
	CordonedDirsKey = "cordoned.log.dirs"
	dirMoveRate     = "replica.alter.log.dirs.io.max.bytes.per.second"
	// defaultDirMoveRate leaves most of a disk's bandwidth to clients. Kafka's default is no limit.
	defaultDirMoveRate = 100 << 20
	allDirs            = "*"
)

// refreshCordoned updates Cordoned. It skips cordoned directories that are not
// in log.dirs, because a directory stays in the dynamic setting after it was emptied and removed.
func (s *Storage) refreshCordoned(values map[string]value) {
	cordoned, _ := values[CordonedDirsKey].parsed.([]string)
	s.Cordoned = nil
	for _, dir := range s.Dirs {
		if slices.ContainsFunc(cordoned, func(entry string) bool { return entry == allDirs || sameDir(entry, dir) }) {
			s.Cordoned = append(s.Cordoned, dir)
		}
	}
}

// checkCordoned validates the entries of cordoned.log.dirs, except those in known.
func (s *Storage) checkCordoned(entries, known []string) error {
	for _, entry := range entries {
		switch {
		case entry == allDirs && len(entries) > 1:
			return fmt.Errorf("has other entries besides %s", allDirs)
		case entry == allDirs, slices.Contains(known, entry):
		case !slices.ContainsFunc(s.Dirs, func(dir string) bool { return sameDir(entry, dir) }):
			return fmt.Errorf("has the entry %s, which is not one of the log directories (%s)", entry, strings.Join(s.Dirs, ", "))
		}
	}
	return nil
}

// CheckCordoned validates new entries for this broker's cordoned.log.dirs. Only the broker itself knows its
// directories.
func (b *Broker) CheckCordoned(text string) error {
	parsed, err := brokerTable.byName[CordonedDirsKey].Parse(text)
	if err != nil {
		return err
	}
	entries, _ := parsed.([]string)
	known, _ := b.values[CordonedDirsKey].parsed.([]string)
	if err := b.Storage.checkCordoned(entries, known); err != nil {
		return fmt.Errorf("%s %w", CordonedDirsKey, err)
	}
	return nil
}
