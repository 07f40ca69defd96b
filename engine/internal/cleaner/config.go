package cleaner

import (
	"cmp"
	"fmt"
	"math"
	"time"
)

// Config configures log compaction. The zero value of a field selects its default.
type Config struct {
	// Disabled turns the cleaner threads off (log.cleaner.enable=false); CleanAll still works.
	Disabled bool
	// Threads is how many logs are compacted at a time (log.cleaner.threads); default 1, range 1..64.
	Threads int
	// DedupeBufferBytes is the memory for the offset maps of all threads
	// (log.cleaner.dedupe.buffer.size), at 24 bytes per key; default 128 MiB. Up to an eighth holds two
	// bits per dirty offset. A thread allocates only as much of its share as it needs, and only while
	// compacting. A log with more distinct keys than fit takes several passes.
	DedupeBufferBytes int64
	// LoadFactor is how full a key map may get (log.cleaner.io.buffer.load.factor); default 0.9, range 0..1.
	LoadFactor float64
	// IOBufferBytes is the memory for the read and write buffers of all threads
	// (log.cleaner.io.buffer.size); default 512 KiB. A buffer grows temporarily for a larger batch.
	IOBufferBytes int
	// MaxBytesPerSecond limits the combined read and write rate of all threads
	// (log.cleaner.io.max.bytes.per.second); default unlimited.
	MaxBytesPerSecond float64
	// Backoff is how long a thread waits when no log needs compaction (log.cleaner.backoff.ms); default 15 s.
	Backoff time.Duration
}

// EnsureDefaults fills in every unset field.
func (c *Config) EnsureDefaults() {
	c.Threads = cmp.Or(c.Threads, 1)
	c.DedupeBufferBytes = cmp.Or(c.DedupeBufferBytes, 128<<20)
	c.LoadFactor = cmp.Or(c.LoadFactor, 0.9)
	c.IOBufferBytes = cmp.Or(c.IOBufferBytes, 512<<10)
	c.MaxBytesPerSecond = cmp.Or(c.MaxBytesPerSecond, math.MaxFloat64)
	c.Backoff = cmp.Or(c.Backoff, 15*time.Second)
}

// Validate reports the first field that is out of range. Call EnsureDefaults first.
func (c *Config) Validate() error {
	switch {
	case c.Threads < 1 || c.Threads > maxThreads:
		return fmt.Errorf("engine: log.cleaner.threads %d is not in 1..%d", c.Threads, maxThreads)
	case c.DedupeBufferBytes < 0:
		return fmt.Errorf("engine: log.cleaner.dedupe.buffer.size %d is negative", c.DedupeBufferBytes)
	case !(c.LoadFactor > 0 && c.LoadFactor <= 1):
		return fmt.Errorf("engine: log.cleaner.io.buffer.load.factor %v is not in 0..1", c.LoadFactor)
	case c.IOBufferBytes < 0:
		return fmt.Errorf("engine: log.cleaner.io.buffer.size %d is negative", c.IOBufferBytes)
	case !(c.MaxBytesPerSecond > 0):
		return fmt.Errorf("engine: log.cleaner.io.max.bytes.per.second %v is not positive", c.MaxBytesPerSecond)
	case c.Backoff < 0:
		return fmt.Errorf("engine: log.cleaner.backoff.ms %v is negative", c.Backoff)
	}
	return nil
}

const maxThreads = 64

// minBuffer is the minimum size of a thread's read and write buffers, regardless of
// IOBufferBytes.
const minBuffer = 4096

// bufferBytes is the size of one thread's read buffer, and also of its write buffer.
func (c *Config) bufferBytes() int {
	return max(minBuffer, c.IOBufferBytes/c.Threads/2)
}

// mapBytes is one thread's share of the key maps' memory.
func (c *Config) mapBytes() int64 { return c.DedupeBufferBytes / int64(c.Threads) }
