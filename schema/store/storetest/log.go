// Package storetest has a store.Log in memory, with faults.
package storetest

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"kserver/schema/catalog"
	"kserver/schema/store"
)

// Fault is what goes wrong with an Append.
type Fault uint8

// The faults.
const (
	None        Fault = iota
	NoLeader          // nothing is written, and the caller knows it
	LostRequest       // nothing is written, and the caller does not know it
	LostAnswer        // the records are committed, and the caller does not know it
)

// ErrUnknown is the error of an Append whose outcome is unknown.
var ErrUnknown = errors.New("the connection was lost")

// Log is a store.Log in memory. The zero value is an empty log. Set the fields before its first use.
type Log struct {
	// MaxBatchBytes limits the keys and values of an Append, and MaxReadRecords a Read. 0 is no limit.
	MaxBatchBytes, MaxReadRecords int
	// Fault is called before each Append, under the log's lock.
	Fault func() Fault

	mu      sync.Mutex
	records []stored
	epochs  []int32 // the epoch of each offset, compacted or not
	epoch   int32
	down    bool
	changed chan struct{} // closed at the next change
}

type stored struct {
	offset int64
	catalog.Record
}

// Read implements store.Log.
func (l *Log) Read(ctx context.Context, from store.Position, wait time.Duration) (store.Records, store.Position, int64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if wait > 0 && l.check(from) == nil && from.Offset == l.end() {
		l.await(ctx, wait)
	}
	if err := errors.Join(ctx.Err(), l.check(from)); err != nil {
		return nil, from, 0, err
	}
	first, _ := slices.BinarySearchFunc(l.records, from.Offset, func(s stored, offset int64) int { return int(s.offset - offset) })
	var records []catalog.Record
	next := store.Position{Offset: l.end()}
	for _, s := range l.records[first:] {
		if l.MaxReadRecords > 0 && len(records) == l.MaxReadRecords {
			next.Offset = s.offset
			break
		}
		records = append(records, s.Record)
	}
	if next.Offset > 0 {
		next.Epoch = l.epochs[next.Offset-1]
	}
	return func(yield func(catalog.Record, error) bool) {
		for _, r := range records {
			if !yield(r, nil) {
				return
			}
		}
	}, next, l.end(), nil
}

// Append implements store.Log.
func (l *Log) Append(_ context.Context, at store.Position, records []catalog.Record) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	fault, size := None, 0
	if l.Fault != nil {
		fault = l.Fault()
	}
	for _, r := range records {
		size += len(r.Key) + len(r.Value)
	}
	switch err := l.check(at); {
	case err != nil:
		return err
	case fault == NoLeader:
		return store.ErrNoLeader
	case fault == LostRequest:
		return ErrUnknown
	case l.MaxBatchBytes > 0 && size > l.MaxBatchBytes:
		return store.ErrTooLarge
	case at.Offset != l.end():
		return store.ErrConflict
	}
	l.add(records)
	if fault == LostAnswer {
		return ErrUnknown
	}
	return nil
}

// Add appends records as any producer could.
func (l *Log) Add(records ...catalog.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.add(records)
}

// Records returns the records of the log.
func (l *Log) Records() []catalog.Record {
	l.mu.Lock()
	defer l.mu.Unlock()
	records := make([]catalog.Record, len(l.records))
	for i, s := range l.records {
		records[i] = s.Record
	}
	return records
}

// End returns the log end offset.
func (l *Log) End() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.end()
}

// SetDown takes the leader away, or brings it back.
func (l *Log) SetDown(down bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.down = down
	l.notify()
}

// Compact keeps only the last record of each key, and drops tombstones below the offset.
func (l *Log) Compact(tombstonesBelow int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	last := map[string]int64{}
	for _, s := range l.records {
		last[string(s.Key)] = s.offset
	}
	l.records = slices.DeleteFunc(l.records, func(s stored) bool {
		return last[string(s.Key)] != s.offset || s.Value == nil && s.offset < tombstonesBelow
	})
}

// Truncate drops the records from the offset on, as an unclean election does.
func (l *Log) Truncate(offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.records = slices.DeleteFunc(l.records, func(s stored) bool { return s.offset >= offset })
	l.epochs = l.epochs[:offset]
	l.epoch++
	l.notify()
}

func (l *Log) end() int64 { return int64(len(l.epochs)) }

func (l *Log) check(p store.Position) error {
	switch {
	case l.down:
		return store.ErrNoLeader
	case p.Offset > l.end() || p.Offset > 0 && l.epochs[p.Offset-1] != p.Epoch:
		return store.ErrDiverged
	}
	return nil
}

func (l *Log) add(records []catalog.Record) {
	for _, r := range records {
		l.records = append(l.records, stored{l.end(), r})
		l.epochs = append(l.epochs, l.epoch)
	}
	l.notify()
}

func (l *Log) notify() {
	if l.changed != nil {
		close(l.changed)
		l.changed = nil
	}
}

// await releases the lock until the log changes.
func (l *Log) await(ctx context.Context, wait time.Duration) {
	if l.changed == nil {
		l.changed = make(chan struct{})
	}
	changed := l.changed
	l.mu.Unlock()
	defer l.mu.Lock()
	select {
	case <-changed:
	case <-ctx.Done():
	case <-time.After(wait):
	}
}
