// Package objstoretest has an object store in memory, with faults, and the test that every store must pass.
package objstoretest

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"kserver/engine/objstore"
)

// Op is a method of objstore.Store.
type Op string

// The operations.
const (
	Put    Op = "put"
	Get    Op = "get"
	List   Op = "list"
	Delete Op = "delete"
)

// Fault is what goes wrong with one call. A call with a fault fails with ErrInjected.
type Fault int

// The faults.
const (
	None       Fault = iota
	FailBefore       // the call has no effect
	FailAfter        // a write or deletion takes effect; the body of a Get breaks off halfway
	Late             // a write or deletion takes effect in DeliverLate, if its condition holds then; a read just fails
)

// ErrInjected is the error of a call with a Fault. It stands for a timeout or a status 503.
var ErrInjected = errors.New("injected failure of the object store")

// Store is an objstore.Store in memory. It is deterministic and starts no goroutine. As in S3, the version of an object
// depends only on its content.
type Store struct {
	now func() time.Time

	mu               sync.Mutex
	objects          map[string]object
	keys             []string // of objects, sorted
	faults           func(Op, string) Fault
	outage           error
	ignoreConditions bool
	late             []func()
	calls            map[Op]int
}

type object struct {
	info objstore.Info
	data []byte // never changed
}

// New returns an empty store. now gives the modification times; nil means time.Now.
func New(now func() time.Time) *Store {
	if now == nil {
		now = time.Now
	}
	return &Store{now: now, objects: make(map[string]object), calls: make(map[Op]int)}
}

// SetFaults sets the function that chooses the fault of each call; nil means no faults. It gets the key, the prefix of
// a List or the first key of a Delete. It runs before the call and without a lock, so it may block or use the store.
func (s *Store) SetFaults(choose func(op Op, key string) Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults = choose
}

// SetOutage makes every call fail with err, such as ErrInjected or objstore.ErrDenied, until it is called with nil.
func (s *Store) SetOutage(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.outage = err
}

// IgnoreConditions sets whether every write succeeds regardless of its condition, as in some real stores.
func (s *Store) IgnoreConditions(ignore bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ignoreConditions = ignore
}

// DeliverLate applies the calls that had the fault Late, in their order, and returns their number.
func (s *Store) DeliverLate() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	late := s.late
	s.late = nil
	for _, apply := range late {
		apply()
	}
	return len(late)
}

// Calls returns the number of calls of op, including those that failed.
func (s *Store) Calls(op Op) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.calls[op]
}

// Keys returns the sorted keys that begin with prefix. Like the next four methods, it is not subject to faults.
func (s *Store) Keys(prefix string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.between(prefix, "", len(s.keys)))
}

// Bytes returns a copy of an object's content, or nil if there is no such object.
func (s *Store) Bytes(key string) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return bytes.Clone(s.objects[key].data)
}

// Alter flips a bit of the byte at position, modulo the size. It reports whether there is such a byte.
func (s *Store) Alter(key string, position int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	data := bytes.Clone(s.objects[key].data)
	if len(data) == 0 {
		return false
	}
	data[position%int64(len(data))] ^= 1
	s.set(key, data)
	return true
}

// Truncate cuts an object to size bytes. It reports whether the object was longer.
func (s *Store) Truncate(key string, size int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	data := s.objects[key].data
	if int64(len(data)) <= size {
		return false
	}
	s.set(key, data[:size])
	return true
}

// Remove deletes an object, and reports whether it existed.
func (s *Store) Remove(key string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.remove(key)
}

// Put implements objstore.Store.
func (s *Store) Put(ctx context.Context, key string, body io.ReaderAt, size int64, only objstore.Condition) (string, error) {
	if err := objstore.CheckKey(key); err != nil {
		return "", err
	}
	data := make([]byte, size)
	if _, err := io.ReadFull(io.NewSectionReader(body, 0, size), data); err != nil {
		return "", fmt.Errorf("put %s: %w", key, err)
	}
	var version string
	err := s.write(ctx, Put, key, func() error {
		old, exists := s.objects[key]
		if !s.ignoreConditions && (only.Absent && exists || only.Version != "" && only.Version != old.info.Version) {
			return fmt.Errorf("put %s: %w", key, objstore.ErrConflict)
		}
		version = s.set(key, data)
		return nil
	})
	if err != nil {
		return "", err
	}
	return version, nil
}

// Delete implements objstore.Store.
func (s *Store) Delete(ctx context.Context, keys ...string) error {
	if len(keys) == 0 {
		return nil
	}
	for _, key := range keys {
		if err := objstore.CheckKey(key); err != nil {
			return err
		}
	}
	keys = slices.Clone(keys)
	return s.write(ctx, Delete, keys[0], func() error {
		for _, key := range keys {
			s.remove(key)
		}
		return nil
	})
}

// Get implements objstore.Store.
func (s *Store) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, objstore.Info, error) {
	if err := objstore.CheckKey(key); err != nil {
		return nil, objstore.Info{}, err
	}
	fault, err := s.begin(ctx, Get, key)
	if err != nil {
		return nil, objstore.Info{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	o, ok := s.objects[key]
	if !ok {
		return nil, objstore.Info{}, fmt.Errorf("get %s: %w", key, objstore.ErrNotFound)
	}
	data := o.data[min(offset, o.info.Size):]
	if length >= 0 {
		data = data[:min(length, int64(len(data)))]
	}
	if fault != None {
		return io.NopCloser(io.MultiReader(bytes.NewReader(data[:len(data)/2]), brokenReader{})), o.info, nil
	}
	return io.NopCloser(bytes.NewReader(data)), o.info, nil
}

type brokenReader struct{}

func (brokenReader) Read([]byte) (int, error) { return 0, ErrInjected }

// List implements objstore.Store.
func (s *Store) List(ctx context.Context, prefix, after string, limit int) ([]objstore.Info, error) {
	fault, err := s.begin(ctx, List, prefix)
	if err != nil {
		return nil, err
	}
	if fault != None {
		return nil, injected(List, prefix)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var infos []objstore.Info
	for _, key := range s.between(prefix, after, limit) {
		infos = append(infos, s.objects[key].info)
	}
	return infos, nil
}

// begin counts a call and chooses its fault. After an error, the call has no effect.
func (s *Store) begin(ctx context.Context, op Op, key string) (Fault, error) {
	s.mu.Lock()
	s.calls[op]++
	choose, outage := s.faults, s.outage
	s.mu.Unlock()
	if outage != nil {
		return None, fmt.Errorf("%s %s: %w", op, key, outage)
	}
	fault := None
	if choose != nil {
		fault = choose(op, key)
	}
	if fault == FailBefore {
		return None, injected(op, key)
	}
	return fault, ctx.Err()
}

// write runs apply, with the lock held, now or later.
func (s *Store) write(ctx context.Context, op Op, key string, apply func() error) error {
	fault, err := s.begin(ctx, op, key)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if fault == Late {
		s.late = append(s.late, func() { _ = apply() }) // the caller has given up
	} else if err := apply(); fault == None {
		return err
	}
	return injected(op, key)
}

func injected(op Op, key string) error { return fmt.Errorf("%s %s: %w", op, key, ErrInjected) }

func (s *Store) set(key string, data []byte) (version string) {
	if i, found := slices.BinarySearch(s.keys, key); !found {
		s.keys = slices.Insert(s.keys, i, key)
	}
	sum := sha256.Sum256(data)
	info := objstore.Info{Key: key, Version: hex.EncodeToString(sum[:16]), Size: int64(len(data)), Modified: s.now()}
	s.objects[key] = object{info, data}
	return info.Version
}

func (s *Store) remove(key string) bool {
	i, found := slices.BinarySearch(s.keys, key)
	if found {
		s.keys = slices.Delete(s.keys, i, i+1)
		delete(s.objects, key)
	}
	return found
}

// between returns the part of s.keys that List selects.
func (s *Store) between(prefix, after string, limit int) []string {
	start, _ := slices.BinarySearch(s.keys, max(prefix, after+"\x00"))
	end := start
	for end < len(s.keys) && end-start < limit && strings.HasPrefix(s.keys[end], prefix) {
		end++
	}
	return s.keys[start:end]
}
