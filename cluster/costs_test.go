//go:build e2e

package cluster

import (
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"testing"

	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// These tests count the system calls and the copied bytes of requests, one request at a time, so that
// the counts do not depend on how requests are batched. allocs_test.go counts the allocations.

// countingFS counts the operations on the segments' log files of all topics but the metadata log.
type countingFS struct {
	vfs.FS
	writes, written, reads, read, syncs atomic.Int64
}

func (c *countingFS) Create(path string) (vfs.File, error) {
	f, err := c.FS.Create(path)
	return c.wrap(path, f), err
}

func (c *countingFS) OpenReadWrite(path string, create bool) (vfs.File, error) {
	f, err := c.FS.OpenReadWrite(path, create)
	return c.wrap(path, f), err
}

func (c *countingFS) wrap(path string, f vfs.File) vfs.File {
	if f == nil || !strings.HasSuffix(path, ".log") || strings.Contains(path, "__cluster_metadata") {
		return f
	}
	return countedFile{f, c}
}

type countedFile struct {
	vfs.File
	fs *countingFS
}

func (f countedFile) WriteAt(p []byte, off int64) (int, error) {
	f.fs.writes.Add(1)
	f.fs.written.Add(int64(len(p)))
	return f.File.WriteAt(p, off)
}

func (f countedFile) ReadAt(p []byte, off int64) (int, error) {
	f.fs.reads.Add(1)
	f.fs.read.Add(int64(len(p)))
	return f.File.ReadAt(p, off)
}

func (f countedFile) Sync() error {
	f.fs.syncs.Add(1)
	return f.File.Sync()
}

// costs holds counts by name. A missing count is 0.
type costs map[string]int64

// The counts that must be exact. All others are upper bounds, because one wait or wake-up can serve
// two purposes.
const (
	fileWrites    = "segment writes"
	bytesWritten  = "bytes written to segments"
	fileReads     = "segment reads"
	bytesRead     = "bytes read from segments"
	fileSyncs     = "segment syncs"
	journalWrites = "journal writes"
	bytesSendfile = "bytes sent by sendfile"
)

const (
	socketOps = "socket operations, direct or through io_uring"
	waits     = "waits of an event loop"
	wakeUps   = "wake-ups of an event loop"
)

// countedBroker is a broker whose system calls are counted.
type countedBroker struct {
	*Broker
	fs *countingFS
}

func startCounted(t *testing.T, backend string) countedBroker {
	fs := &countingFS{FS: vfs.OS}
	b := start(t, Config{FS: fs}, "io.backend", backend, "num.network.threads", "2",
		"log.journal.max.bytes", "33554432", "log.flush.offset.checkpoint.interval.ms", "3600000")
	t.Cleanup(func() { stopBroker(t, b) })
	return countedBroker{b, fs}
}

func (b countedBroker) counts() costs {
	n := b.front.Stats()
	return costs{
		fileWrites: b.fs.writes.Load(), bytesWritten: b.fs.written.Load(), fileReads: b.fs.reads.Load(), bytesRead: b.fs.read.Load(),
		fileSyncs: b.fs.syncs.Load(), journalWrites: int64(b.logs.Dirs()[0].Commits.Journal.Rounds), bytesSendfile: n.BytesSendfile,
		socketOps: n.SocketCalls + n.Submitted, waits: n.Enters, wakeUps: n.Wakeups,
	}
}

// expect checks the costs of one request. It takes the lowest count of several runs, because a request
// has its costs in every run, and background work only in some.
func (b countedBroker) expect(t *testing.T, request []byte, want costs) {
	t.Helper()
	const runs, requests = 5, 10
	c, buf := openPipe(t, b.Broker), make([]byte, 1<<20)
	c.talk(request, 1, buf)
	least := costs{}
	for name := range b.counts() {
		least[name] = math.MaxInt64
	}
	for range runs {
		before := b.counts()
		for range requests {
			c.talk(request, 1, buf)
		}
		for name, n := range b.counts() {
			least[name] = min(least[name], n-before[name])
		}
	}
	for name, n := range least {
		// A loop may count an operation after the client has seen its result. So a run can include the
		// end of the request before it, and lack the end of its own last request.
		low, high := want[name]*requests, want[name]*requests
		switch name {
		case socketOps, waits, wakeUps:
			low, high = 0, high+want[name]
		case bytesSendfile:
			low -= want[name]
		}
		if n < low || n > high {
			t.Errorf("%s: %d for %d requests, want %d for each", name, n, requests, want[name])
		}
	}
}

// byBackend returns the value for the back-end.
func byBackend(backend string, uring, epoll int64) int64 {
	if backend == "epoll" {
		return epoll
	}
	return uring
}

// encodedProduce returns an encoded Produce request for one partition, and the size of its batch.
func encodedProduce(topic string, valueBytes int) (request []byte, batchBytes int64) {
	req := rawProduce(topic, make([]byte, valueBytes), recordbatch.CodecNone)
	return encodeRaw(req, 9, 1), int64(len(req.Topics[0].Partitions[0].Records))
}

// A batch is written to its segment once. It becomes durable with one sync, or with one copy into the journal.
func TestProduceCosts(t *testing.T) {
	onBothBackends(t, func(t *testing.T, backend string) {
		b := startCounted(t, backend)
		never := fmt.Sprint(math.MaxInt64)
		createTopic(t, client(t, b.Broker), "unsynced", 1, map[string]*string{"flush.messages": &never})
		filledTopic(t, b.Broker, "synced", 1, 1)
		sockets := byBackend(backend, 1, 2) // io_uring's receive stays armed

		t.Run("without sync", func(t *testing.T) {
			request, n := encodedProduce("unsynced", 1000)
			b.expect(t, request, costs{fileWrites: 1, bytesWritten: n, socketOps: sockets, waits: byBackend(backend, 2, 1)})
		})
		t.Run("large batch", func(t *testing.T) {
			request, n := encodedProduce("synced", 40<<10)
			// The request may arrive in pieces, down to one receive buffer of io_uring for each.
			b.expect(t, request, costs{fileWrites: 1, bytesWritten: n, fileSyncs: 1, wakeUps: 1, socketOps: 12, waits: 13})
		})
		t.Run("journaled", func(t *testing.T) {
			request, n := encodedProduce("synced", 1000)
			for c, buf := openPipe(t, b.Broker), make([]byte, 100); b.counts()[journalWrites] == 0; { // the journal is created on demand
				c.talk(request, 1, buf)
			}
			b.expect(t, request, costs{
				fileWrites: 1, bytesWritten: n, journalWrites: 1,
				socketOps: sockets, waits: byBackend(backend, 3, 2), wakeUps: 1,
			})
		})
	})
}

// A fetch at the end of a log never leaves its loop. It reads small ranges once, and large ranges not at all.
func TestFetchCosts(t *testing.T) {
	onBothBackends(t, func(t *testing.T, backend string) {
		b := startCounted(t, backend)
		fetchOf := func(t *testing.T, topic string, partitions int32, valueBytes int) (request []byte, batchBytes int64) {
			id := filledTopic(t, b.Broker, topic, partitions, valueBytes)
			_, batchBytes = encodedProduce(topic, valueBytes)
			return newRawFetch(t, topic, id, partitions, 17, 0, false).request, batchBytes
		}
		loopWaits := byBackend(backend, 2, 1)

		t.Run("small ranges come from memory and share one send", func(t *testing.T) {
			request, _ := fetchOf(t, "small", 5, 1000)
			b.expect(t, request, costs{socketOps: byBackend(backend, 1, 2), waits: loopWaits})
		})
		t.Run("a large range is not copied", func(t *testing.T) {
			request, n := fetchOf(t, "large", 1, 32<<10)
			b.expect(t, request, costs{bytesSendfile: n, socketOps: byBackend(backend, 3, 4), waits: loopWaits}) // head, range and tail
		})
	})
}
