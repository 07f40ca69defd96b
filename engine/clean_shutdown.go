package engine

import (
	"encoding/json"
	"errors"
	"path/filepath"

	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
)

// cleanShutdown is the content of the clean shutdown file (Kafka's CleanShutdownFileHandler). If the epoch
// matches the broker's last registration, the controller knows that the broker has lost no data
// (KIP-966).
type cleanShutdown struct {
	Version     int   `json:"version"`
	BrokerEpoch int64 `json:"brokerEpoch"`
}

// maxCleanShutdownBytes bounds the file read.
const maxCleanShutdownBytes = 1 << 10

// readCleanShutdown reads a directory's clean shutdown file. found is false if the file is missing or
// unreadable.
func readCleanShutdown(fsys vfs.FS, dir string) (epoch int64, found bool) {
	b, err := vfs.ReadFile(fsys, filepath.Join(dir, ondisk.CleanShutdownFile), maxCleanShutdownBytes)
	if err != nil && !errors.Is(err, vfs.ErrTooLarge) {
		return -1, false
	}
	s := cleanShutdown{BrokerEpoch: -1}
	if json.Unmarshal(b, &s) != nil || s.Version != 0 { // older Kafka versions leave the file empty
		return -1, true
	}
	return s.BrokerEpoch, true
}

// writeCleanShutdown writes the file that marks a clean shutdown.
func writeCleanShutdown(fsys vfs.FS, dir string, epoch int64) error {
	b, err := json.Marshal(cleanShutdown{BrokerEpoch: epoch})
	if err != nil {
		return err
	}
	return vfs.ReplaceFileDurably(fsys, dir, filepath.Join(dir, ondisk.CleanShutdownFile), b)
}

// provenEpoch returns the broker epoch at whose end the directory's logs were complete, or -1.
func (d *logDir) provenEpoch() int64 {
	if d.damagedCheckpoint { // a log that is too short would go unnoticed
		return -1
	}
	return d.previousEpoch
}

// SetBrokerEpoch records the epoch of this broker's registration for the next startup. Call it only
// after the controller knows which logs have lost records, because the call discards the evidence of
// those losses. It does not wait for the disk.
func (m *LogManager) SetBrokerEpoch(epoch int64) {
	m.brokerEpoch.Store(epoch)
	for _, d := range m.dirs {
		d.Upkeep.After(0, d.lossesReported)
	}
}

// PreviousBrokerEpoch returns the broker epoch of the last registration before this startup. It
// returns -1 if a directory was not shut down cleanly or the operator has since marked a log as lost
// (see GivenUp).
func (m *LogManager) PreviousBrokerEpoch() int64 {
	epoch := m.partitionDirs()[0].previousEpoch
	for _, d := range m.partitionDirs() {
		if d.provenEpoch() != epoch || len(d.givenUpLogs()) > 0 {
			return -1
		}
	}
	return epoch
}
