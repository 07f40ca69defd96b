package link

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"time"
)

// maxFetchWait keeps the last contact with an idle source recent, which a status and a promotion need.
const maxFetchWait = time.Second

// Tuning holds the consumer settings in a link's file. A zero field stands for the link's default.
type Tuning struct {
	ClientID, Rack string
	// These are fetch.min.bytes, fetch.max.bytes, max.partition.fetch.bytes and fetch.max.wait.ms.
	MinBytes, MaxBytes, PartitionBytes, WaitMs int32
	// Ignored names the settings that have no effect.
	Ignored []string
}

// TuningOf reads the keys of the Java client and of librdkafka. The limits that are higher than the link's own need no notice.
func TuningOf(settings map[string]string) (t Tuning) {
	texts := map[string]*string{"client.id": &t.ClientID, "client.rack": &t.Rack}
	numbers := map[string]*int32{
		"fetch.min.bytes": &t.MinBytes, "fetch.max.bytes": &t.MaxBytes,
		"max.partition.fetch.bytes": &t.PartitionBytes, "fetch.message.max.bytes": &t.PartitionBytes,
		"fetch.max.wait.ms": &t.WaitMs, "fetch.wait.max.ms": &t.WaitMs,
	}
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		value := settings[key]
		switch n, err := strconv.ParseUint(value, 10, 31); {
		case texts[key] != nil && len(value) <= maxClusterIDBytes:
			*texts[key] = value
		case numbers[key] != nil && err == nil:
			*numbers[key] = max(1, int32(n))
		case texts[key] != nil || numbers[key] != nil:
			t.Ignored = append(t.Ignored, key+" (its value is not valid)")
		default:
			t.Ignored = append(t.Ignored, key)
		}
	}
	if most := int32(maxFetchWait.Milliseconds()); t.WaitMs > most {
		t.WaitMs, t.Ignored = most, append(t.Ignored, "a fetch's wait beyond "+maxFetchWait.String())
	}
	return t
}

func (t *Tuning) waitMs() int32 { return cmp.Or(t.WaitMs, int32(fetchWait.Milliseconds())) }

func (t *Tuning) partitionBytes() int32 {
	return min(cmp.Or(t.PartitionBytes, MaxFetchBytes), MaxFetchBytes)
}
