// Package objstore is the interface to an object store such as S3: whole objects are written, and read by range.
//
// It knows nothing of what the objects hold. The subpackages s3 and filestore implement it, and objstoretest has an
// implementation in memory, with faults, and the test that every implementation must pass.
package objstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"
)

// Store is a set of objects, each under a key: a path with slashes, relative to the prefix in the store's URL. A read
// sees every write that has returned. All methods block, and are safe for concurrent use.
type Store interface {
	// Put writes the first size bytes of body as one object, which appears whole or not at all, and returns its
	// version. If the error is not one of this package's, the outcome is unknown: the write may even take effect later.
	Put(ctx context.Context, key string, body io.ReaderAt, size int64, only Condition) (version string, err error)
	// Get reads length bytes from offset on, or all of them if length is negative. It returns fewer bytes, or none, if
	// the object ends earlier. Info describes the whole object. ctx also applies to the reader, which the caller closes.
	Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, Info, error)
	// List returns the first limit objects, in the order of their keys, whose keys begin with prefix and sort after the
	// key after. Fewer than limit mean that there are no more. limit must be positive. Version may be empty.
	List(ctx context.Context, prefix, after string, limit int) ([]Info, error)
	// Delete removes objects. A missing key is no error. After an error, any of the objects may be gone.
	Delete(ctx context.Context, keys ...string) error
}

// Condition makes a write depend on the object that it would replace. The zero value is no condition.
type Condition struct {
	Absent  bool   // the key must not exist
	Version string // the key must exist, with this version
}

// Info describes an object.
type Info struct {
	Key string
	// Version is opaque. S3 derives it from the content, so writing the same bytes again may keep the version: an object
	// that fences writers needs a counter in its content.
	Version  string
	Size     int64     // in bytes
	Modified time.Time // by the store's clock
}

// A write that fails with one of these errors had no effect.
var (
	ErrNotFound = errors.New("no such object")
	ErrConflict = errors.New("the object was changed by another writer") // the Condition does not hold
	ErrDenied   = errors.New("access denied")
	ErrFull     = errors.New("the store is full, or at its quota")
	ErrNoBucket = errors.New("the bucket does not exist")
)

// ErrTooLarge is returned by ReadAll.
var ErrTooLarge = errors.New("the object is too large")

// ReadAll reads a whole object of at most maxBytes.
func ReadAll(ctx context.Context, s Store, key string, maxBytes int64) ([]byte, Info, error) {
	body, info, err := s.Get(ctx, key, 0, -1)
	if err != nil {
		return nil, Info{}, err
	}
	defer body.Close()
	if info.Size < 0 || info.Size > maxBytes {
		return nil, info, fmt.Errorf("%s: %w: %d bytes, and the limit is %d", key, ErrTooLarge, info.Size, maxBytes)
	}
	data := make([]byte, info.Size)
	if _, err := io.ReadFull(body, data); err != nil {
		return nil, info, fmt.Errorf("read %s: %w", key, err)
	}
	return data, info, nil
}

// CheckKey returns an error unless key is a relative path without empty, "." or ".." elements. Keys are also read from
// objects, so every store checks them: none may lead out of its prefix.
func CheckKey(key string) error {
	if key == "." || !fs.ValidPath(key) {
		return fmt.Errorf("invalid object key %q", key)
	}
	return nil
}
