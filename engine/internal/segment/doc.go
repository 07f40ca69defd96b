// Package segment holds one segment of a log: its files and their descriptors, its indexes, and which of its bytes are durable.
// It knows neither the log nor the log directory, so its callers decide what an error means for those.
//
// A segment has one writer at a time, which is the holder of its log's append lock, and any number of readers. Each of them pins
// the segment with Acquire while it uses a file. A Pool closes the files of idle segments.
//
// No lock is visible to callers. Their order is:
//
//	Segment.syncMu          held during a sync: a file never has two in flight
//	  TransactionIndex.mu
//	  Segment.indexMu       held while a sealed segment's indexes are loaded or rebuilt
//	    index.File.mu
//	      Segment.nameMu    held while a file is opened, and while the files are renamed
//	        Segment.mu      descriptors and pins; never held during I/O
//	          Pool.mu       takes other segments' mu by TryLock only
package segment
