package configs

import (
	"errors"
	"fmt"

	"kserver/engine"
	"kserver/internal/machine"
	"kserver/protocol"
)

// The keys of the log cleaner.
const (
	cleanerEnable     = "log.cleaner.enable"
	cleanerThreads    = "log.cleaner.threads"
	cleanerDedupe     = "log.cleaner.dedupe.buffer.size"
	cleanerLoadFactor = "log.cleaner.io.buffer.load.factor"
	cleanerIOBuffer   = "log.cleaner.io.buffer.size"
	cleanerRate       = "log.cleaner.io.max.bytes.per.second"
	cleanerBackoff    = "log.cleaner.backoff.ms"
)

// maxCleanerThreads is a limit that kserver adds; Kafka has none.
const maxCleanerThreads = 64

// leastDedupeBytes is the minimum size of each thread's key map, as in Kafka.
const leastDedupeBytes = 1 << 20

// cleanerConfig returns the configuration of the log cleaner. On error, key is the invalid key.
func cleanerConfig(values map[string]value) (c engine.CleanerConfig, key string, err error) {
	long := func(key string) int64 { return values[key].parsed.(int64) }
	threads := long(cleanerThreads)
	c = engine.CleanerConfig{
		Disabled: !values[cleanerEnable].parsed.(bool) || threads == 0, Threads: int(max(1, threads)),
		DedupeBufferBytes: long(cleanerDedupe), LoadFactor: values[cleanerLoadFactor].parsed.(float64),
		IOBufferBytes: int(max(1, long(cleanerIOBuffer))), MaxBytesPerSecond: values[cleanerRate].parsed.(float64),
		Backoff: max(1, millis(long(cleanerBackoff))),
	}
	switch {
	case threads > maxCleanerThreads:
		return c, cleanerThreads, fmt.Errorf("is more than %d threads", maxCleanerThreads)
	case c.DedupeBufferBytes/int64(c.Threads) <= leastDedupeBytes:
		return c, cleanerDedupe, errors.New("must be at least 1MB per cleaner thread")
	case !(c.LoadFactor > 0 && c.LoadFactor <= 1):
		return c, cleanerLoadFactor, errors.New("must be above 0 and at most 1")
	case !(c.MaxBytesPerSecond > 0):
		return c, cleanerRate, errors.New("must be positive")
	}
	if values[cleanerDedupe].setting.Layer == FromDefault {
		memory, _ := machine.Memory()
		c.DedupeBufferBytes = min(c.DedupeBufferBytes, memory/8)
	}
	return c, "", nil
}

// checkCleanerChange validates a dynamic change of the thread count, with Kafka's limits and messages.
func checkCleanerChange(now, next *Broker) error {
	have, want := now.values[cleanerThreads].parsed.(int64), next.values[cleanerThreads].parsed.(int64)
	switch {
	case want < 1:
		return protocol.Errorf(protocol.InvalidRequest, "Log cleaner threads should be at least 1")
	case want < have/2:
		return protocol.Errorf(protocol.InvalidRequest, "Log cleaner threads cannot be reduced to less than half the current value %d", have)
	case have > 0 && want > have*2:
		return protocol.Errorf(protocol.InvalidRequest, "Log cleaner threads cannot be increased to more than double the current value %d", have)
	}
	return nil
}
