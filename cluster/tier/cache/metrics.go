package cache

import "sync/atomic"

// Metrics counts what a Cache did. The fields may be read at any time.
type Metrics struct {
	Hits            atomic.Int64 // reads that were served from a file
	Misses          atomic.Int64 // chunks that a reader had to wait for
	Downloads       atomic.Int64 // chunks downloaded, including those that were read ahead
	DownloadedBytes atomic.Int64
	Evictions       atomic.Int64 // files evicted
	QueueFull       atomic.Int64 // loads postponed because Config.MaxQueued were queued
	Throttled       atomic.Int64 // pauses for the download quota

	StoreErrors atomic.Int64 // loads that the store failed
	Damaged     atomic.Int64 // loads of an object that is truncated, altered or missing
	DiskErrors  atomic.Int64 // failures of the cache directory, including lack of space

	FileBytes  atomic.Int64 // current size of the files, including downloads in progress
	ValueBytes atomic.Int64 // current size of the pages and indexes
}
