package engine

import (
	"encoding/json"
	"errors"
	"path/filepath"

	"kserver/engine/vfs"
)

// cleanStop is what the file says that marks a clean stop (Kafka's CleanShutdownFileHandler). A controller that knows
// the same epoch as this broker's last one can tell that the broker has lost nothing since (KIP-966).
type cleanStop struct {
	Version     int   `json:"version"`
	BrokerEpoch int64 `json:"brokerEpoch"`
}

// maxCleanStopBytes bounds the file read.
const maxCleanStopBytes = 1 << 10

// readCleanStop reads the file of a directory. found is false after anything but a clean stop, and when nobody can tell.
func readCleanStop(fsys vfs.FS, dir string) (epoch int64, found bool) {
	b, err := vfs.ReadFile(fsys, filepath.Join(dir, cleanShutdownFile), maxCleanStopBytes)
	if err != nil && !errors.Is(err, vfs.ErrTooLarge) {
		return -1, false
	}
	s := cleanStop{BrokerEpoch: -1}
	if json.Unmarshal(b, &s) != nil || s.Version != 0 { // Kafka left it empty before it had epochs
		return -1, true
	}
	return s.BrokerEpoch, true
}

// writeCleanStop marks a clean stop.
func writeCleanStop(fsys vfs.FS, dir string, epoch int64) error {
	b, err := json.Marshal(cleanStop{BrokerEpoch: epoch})
	if err != nil {
		return err
	}
	return vfs.ReplaceFileDurably(fsys, dir, filepath.Join(dir, cleanShutdownFile), b)
}

// SetBrokerEpoch notes the epoch of this broker's registration for the next start. Call it when the
// controller knows which logs have lost records: that evidence is dropped. It does not wait for the disk.
func (m *LogManager) SetBrokerEpoch(epoch int64) {
	m.brokerEpoch.Store(epoch)
	for _, d := range m.dirs {
		m.janitor.after(0, d.lossesReported)
	}
}

// PreviousBrokerEpoch is that of the last registration before this start, -1 if a directory was not stopped
// cleanly or a log was given up since.
func (m *LogManager) PreviousBrokerEpoch() int64 {
	epoch := m.partitionDirs()[0].previousEpoch
	for _, d := range m.partitionDirs() {
		if d.previousEpoch != epoch || d.unclean || len(d.givenUpLogs()) > 0 {
			return -1
		}
	}
	return epoch
}
