package disks

import (
	"fmt"
	"strings"

	"kserver/engine"
)

// Unready returns a problem if one log directory is stalled or all are offline, and ""
// otherwise. One offline directory is tolerated, because other brokers lead its partitions.
func Unready(logs *engine.LogManager) string {
	for _, d := range logs.Dirs() { // includes a separate metadata.log.dir
		if d.Stalled {
			return d.Path + " is stalled: its disk did not finish a write within log.dir.stall.timeout.ms"
		}
	}
	var offline []string
	dirs := logs.PartitionDirs()
	for _, d := range dirs {
		if d.Err != nil {
			offline = append(offline, fmt.Sprintf("%s is offline: %v", d.Path, d.Err))
		}
	}
	if len(offline) < len(dirs) {
		return ""
	}
	return strings.Join(offline, "; ")
}
