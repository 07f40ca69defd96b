package doctor

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dustin/go-humanize"
	"golang.org/x/sys/unix"

	"kserver/engine/vfs"
)

// Volume holds the limits of a disk for synced writes. The zero value means unknown.
type Volume struct {
	Latency   time.Duration
	IOPS      float64
	Bandwidth float64 // bytes per second
}

// Set parses a flag's value, such as 1ms,3000,125MiB.
func (v *Volume) Set(text string) error {
	if parts := strings.Split(text, ","); len(parts) == 3 {
		latency, err1 := time.ParseDuration(parts[0])
		iops, err2 := strconv.ParseUint(parts[1], 10, 32)
		bandwidth, err3 := humanize.ParseBytes(strings.TrimSuffix(parts[2], "/s"))
		if errors.Join(err1, err2, err3) == nil && latency > 0 && iops > 0 && bandwidth >= 1e6 {
			*v = Volume{latency, float64(iops), float64(bandwidth)}
			return nil
		}
	}
	return errors.New("give the latency, the IOPS and the bandwidth per second, as in 1ms,3000,125MiB")
}

// Type names a flag's value in the help.
func (*Volume) Type() string { return "LATENCY,IOPS,BANDWIDTH" }

func (v Volume) String() string {
	if v == (Volume{}) {
		return ""
	}
	return fmt.Sprintf("%s, %s IOPS, %s", milliseconds(v.Latency), humanize.Comma(int64(v.IOPS)), megabytes(v.Bandwidth))
}

func milliseconds(d time.Duration) string { return fmt.Sprintf("%.2f ms", d.Seconds()*1e3) }
func megabytes(perSecond float64) string  { return fmt.Sprintf("%.0f MB/s", perSecond/1e6) }

// The bounds of a measurement.
const (
	testFileBytes = 64 << 20
	smallWrite    = 4 << 10
	largeWrite    = 1 << 20
	// measureTime is the length of each of the three parts.
	measureTime = time.Second
)

// measureVolume measures the volume of a directory. Its test file has no name, so it disappears even if the process is killed.
func measureVolume(dir string, each time.Duration) (v Volume, err error) {
	f, err := os.OpenFile(dir, unix.O_TMPFILE|os.O_WRONLY|unix.O_DIRECT|unix.O_DSYNC, 0o600)
	if err != nil {
		return v, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	data := vfs.BlockBuffer(largeWrite)
	_, _ = rand.Read(data)                            // never fails; a volume may compress zeros
	if err := f.Truncate(testFileBytes); err != nil { // writes that extend a file do not overlap
		return v, err
	}
	large, err := writeFor(f, data, testFileBytes, 4, each)
	if err != nil {
		return v, err
	}
	// Small writes go to blocks that exist, as in the journal.
	written := min(testFileBytes, large.total*largeWrite)
	many, err := writeFor(f, data[:smallWrite], written, 32, each)
	if err != nil {
		return v, err
	}
	single, err := writeFor(f, data[:smallWrite], written, 1, each)
	return Volume{single.median, many.perSecond, large.perSecond * largeWrite}, err
}

// writes is the result of writeFor.
type writes struct {
	total     int64
	perSecond float64
	median    time.Duration
}

// writeFor writes data again and again to the first size bytes of f. The rate leaves out the first third of the time, in which a
// throttled volume spends the budget that it has saved.
func writeFor(f *os.File, data []byte, size int64, writers int, duration time.Duration) (writes, error) {
	var (
		group   sync.WaitGroup
		total   atomic.Int64
		mu      sync.Mutex
		counted []time.Duration
		failed  error
	)
	start, stride := time.Now(), int64(len(data))
	if stride < largeWrite {
		stride *= 7 // the kernel merges adjacent writes
	}
	for range writers {
		group.Go(func() {
			for done := false; !done; {
				began := time.Now()
				_, err := f.WriteAt(data, (total.Add(1)-1)*stride%size)
				now := time.Now()
				mu.Lock()
				if now.Sub(start) >= duration/3 {
					counted = append(counted, now.Sub(began))
				}
				if err != nil {
					failed = err
				}
				done = failed != nil || now.Sub(start) >= duration
				mu.Unlock()
			}
		})
	}
	group.Wait()
	if failed != nil {
		return writes{}, failed
	}
	slices.Sort(counted)
	return writes{total.Load(), float64(len(counted)) / (time.Since(start) - duration/3).Seconds(), counted[len(counted)/2]}, nil
}
