package ondisk

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// LeaderEpochFile is Kafka's name of the leader epoch cache of a partition.
const LeaderEpochFile = "leader-epoch-checkpoint"

// EpochEntry records that the batches of leader epoch Epoch begin at offset Start.
type EpochEntry struct {
	Epoch int32
	Start int64
}

// ParseLeaderEpochs parses the contents of LeaderEpochFile. It returns ErrCorrupt if they are invalid.
func ParseLeaderEpochs(b []byte) ([]EpochEntry, error) {
	lines, err := CheckpointLines(b)
	if err != nil {
		return nil, err
	}
	entries := make([]EpochEntry, 0, len(lines))
	for _, line := range lines {
		first, second, _ := strings.Cut(line, " ")
		epoch, err1 := strconv.ParseInt(first, 10, 32)
		start, err2 := strconv.ParseInt(second, 10, 64)
		if err1 != nil || err2 != nil {
			return nil, fmt.Errorf("%w: invalid leader epoch line %q", ErrCorrupt, line)
		}
		e := EpochEntry{int32(epoch), start}
		last := EpochEntry{-1, math.MinInt64}
		if n := len(entries); n > 0 {
			last = entries[n-1]
		}
		if e.Epoch <= last.Epoch || e.Start <= last.Start || e.Start < 0 {
			return nil, fmt.Errorf("%w: leader epoch line %q is out of order", ErrCorrupt, line)
		}
		entries = append(entries, e)
	}
	return entries, nil
}
