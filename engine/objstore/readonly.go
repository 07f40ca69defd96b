package objstore

import (
	"context"
	"fmt"
	"io"
)

// ReadOnly is a Store that refuses writes and deletions with ErrDenied, whatever its credentials allow.
type ReadOnly struct {
	Store
	// While limits the refusal to the time in which it returns true. nil means always.
	While func() bool
}

func (s ReadOnly) check() error {
	if s.While == nil || s.While() {
		return fmt.Errorf("%w: the store is used read-only", ErrDenied)
	}
	return nil
}

// Put implements Store.
func (s ReadOnly) Put(ctx context.Context, key string, body io.ReaderAt, size int64, only Condition) (string, error) {
	if err := s.check(); err != nil {
		return "", err
	}
	return s.Store.Put(ctx, key, body, size, only)
}

// Delete implements Store.
func (s ReadOnly) Delete(ctx context.Context, keys ...string) error {
	if err := s.check(); err != nil {
		return err
	}
	return s.Store.Delete(ctx, keys...)
}

// Close closes the store, if that has connections.
func (s ReadOnly) Close() error {
	if connections, ok := s.Store.(io.Closer); ok {
		return connections.Close()
	}
	return nil
}
