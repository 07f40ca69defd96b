package front

import (
	"log/slog"
	"math"

	"golang.org/x/sys/unix"
)

// Connections and log files share the process's file descriptors. Connections get what is left after a
// reserve, so that the logs can always open their files, no matter how many clients connect. A log
// that cannot open its files is unavailable.

// spareDescriptors is reserved in addition to the open segments: for listeners, rings, directories
// and briefly opened files.
const spareDescriptors = 1024

// connectionDescriptors returns how many of limit descriptors connections may use if the logs keep
// maxOpenFiles open. The result is at least half of limit.
func connectionDescriptors(limit uint64, maxOpenFiles int) int {
	reserve := min(uint64(maxOpenFiles)+spareDescriptors, limit/2)
	return int(min(limit-reserve, math.MaxInt32))
}

// descriptorsForConnections applies connectionDescriptors to the process's RLIMIT_NOFILE.
func descriptorsForConnections(maxOpenFiles int, logger *slog.Logger) int {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		logger.Warn("cannot read the open file limit: it does not limit the number of connections", "err", err)
		return math.MaxInt32
	}
	return connectionDescriptors(limit.Cur, maxOpenFiles)
}

// OtherConnections returns how many of the wanted connections another server in this process may have:
// at most a quarter of the descriptors for connections. Pass the result in Config.OtherConnections.
func OtherConnections(wanted, maxOpenFiles int) int {
	return min(wanted, descriptorsForConnections(maxOpenFiles, slog.New(slog.DiscardHandler))/4)
}
