// Package quorumtest provides an in-memory metadata log and a single-voter quorum for tests.
package quorumtest

import (
	"bytes"
	"fmt"
	"slices"
	"sync/atomic"

	"kserver/protocol/recordbatch"
)

// Log is an in-memory metadata log that treats every write as durable. It implements quorum.Log.
type Log struct {
	Batches []recordbatch.Batch
	start   int64 // log start offset
	// Err, if set, is returned by every Append.
	Err atomic.Pointer[error]
	// Appends counts the writes.
	Appends int
	// BytesRead counts the bytes that Read has returned.
	BytesRead atomic.Int64
}

// End implements quorum.Log.
func (l *Log) End() int64 {
	if len(l.Batches) == 0 {
		return l.start
	}
	return l.Batches[len(l.Batches)-1].NextOffset()
}

// Start implements quorum.Log.
func (l *Log) Start() int64 { return l.start }

// Size implements quorum.Log.
func (l *Log) Size() (n int64) {
	for _, b := range l.Batches {
		n += int64(len(b))
	}
	return n
}

// DropBefore implements quorum.Log.
func (l *Log) DropBefore(offset int64) error {
	for len(l.Batches) > 0 && l.Batches[0].BaseOffset() < offset {
		l.Batches = slices.Clone(l.Batches[1:])
	}
	l.start = max(l.start, offset)
	return nil
}

// TruncateFullyAndStartAt implements quorum.Log.
func (l *Log) TruncateFullyAndStartAt(offset int64) error {
	l.Batches, l.start = nil, offset
	return nil
}

// Append implements quorum.Log.
func (l *Log) Append(b []byte) error {
	if err := l.Err.Load(); err != nil {
		return *err
	}
	l.Appends++
	for b = bytes.Clone(b); len(b) > 0; {
		batch, rest, err := recordbatch.Next(b)
		if err != nil {
			return err
		}
		if batch.BaseOffset() != l.End() {
			return fmt.Errorf("batch at offset %d: expected offset %d", batch.BaseOffset(), l.End())
		}
		l.Batches, b = append(l.Batches, batch), rest
	}
	return nil
}

// Truncate implements quorum.Log.
func (l *Log) Truncate(offset int64) error {
	for len(l.Batches) > 0 && l.End() > offset {
		l.Batches = l.Batches[:len(l.Batches)-1]
	}
	return nil
}

// Read implements quorum.Log.
func (l *Log) Read(offset int64, maxBytes int) (out []byte, _ error) {
	at, ok := slices.BinarySearchFunc(l.Batches, offset, func(b recordbatch.Batch, o int64) int { return int(b.BaseOffset() - o) })
	if !ok {
		return nil, fmt.Errorf("no batch at %d", offset)
	}
	for _, b := range l.Batches[at:] {
		if len(out) > 0 && len(out)+len(b) > maxBytes {
			break
		}
		out = append(out, b...)
	}
	l.BytesRead.Add(int64(len(out)))
	return out, nil
}

// Copy returns the log as a restart would find it. It must not run concurrently with writes.
func (l *Log) Copy() *Log { return &Log{Batches: slices.Clone(l.Batches), start: l.start} }
