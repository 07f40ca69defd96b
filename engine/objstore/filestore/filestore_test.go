package filestore

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"kserver/engine/objstore"
	"kserver/engine/objstore/objstoretest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func put(ctx context.Context, s *Store, key, content string, only objstore.Condition) (string, error) {
	return s.Put(ctx, key, strings.NewReader(content), int64(len(content)), only)
}

func TestContract(t *testing.T) {
	objstoretest.TestContract(t, func(t *testing.T) objstore.Store { return New(t.TempDir()) })
}

func TestMissingDirectory(t *testing.T) {
	s := New(filepath.Join(t.TempDir(), "unmounted"))
	_, putErr := put(t.Context(), s, "a/b", "x", objstore.Condition{})
	_, _, getErr := s.Get(t.Context(), "a/b", 0, -1)
	_, listErr := s.List(t.Context(), "a/", "", 1)
	for i, err := range []error{putErr, getErr, listErr, s.Delete(t.Context(), "a/b")} {
		if !errors.Is(err, objstore.ErrNoBucket) || errors.Is(err, objstore.ErrNotFound) {
			t.Errorf("call %d: %v", i, err)
		}
	}
	if _, err := os.Stat(s.dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the directory was created: %v", err)
	}
}

// A second Store shares nothing with the first but the directory, like another process.
func TestWriteWaitsForTheLock(t *testing.T) {
	dir := t.TempDir()
	holder, writer := New(dir), New(dir)
	must(t, holder.makeWorkDir())
	unlock, err := holder.lock(t.Context())
	must(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := put(ctx, writer, "k", "x", objstore.Condition{Absent: true}); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("put while another holds the lock: %v", err)
	}
	unlock()
	_, err = put(t.Context(), writer, "k", "x", objstore.Condition{Absent: true})
	must(t, err)
}

func TestVersionOfLargeObject(t *testing.T) {
	s, end := New(t.TempDir()), strings.Repeat("x", versionBytes)
	first, err := put(t.Context(), s, "k", end+"1"+end, objstore.Condition{})
	must(t, err)
	_, err = put(t.Context(), s, "k", end+"2"+end, objstore.Condition{Version: first})
	must(t, err)
	if _, err := put(t.Context(), s, "k", "x", objstore.Condition{Version: first}); !errors.Is(err, objstore.ErrConflict) {
		t.Errorf("put on a version that differs only in the middle: %v", err)
	}
}

func TestLeavesNothingBehind(t *testing.T) {
	s := New(t.TempDir())
	must(t, s.makeWorkDir())
	abandoned, old := filepath.Join(s.dir, workDir, "abandoned"), time.Now().Add(-2*abandonedAfter)
	must(t, errors.Join(os.WriteFile(abandoned, nil, fileMode), os.Chtimes(abandoned, old, old)))
	_, err := put(t.Context(), s, "a/b/c", "x", objstore.Condition{})
	must(t, err)
	if _, err := put(t.Context(), s, "d/e", "x", objstore.Condition{Version: "gone"}); !errors.Is(err, objstore.ErrConflict) {
		t.Errorf("put on a version of a missing object: %v", err)
	}
	must(t, s.Delete(t.Context(), "a/b/c"))
	var left []string
	must(t, fs.WalkDir(os.DirFS(s.dir), ".", func(path string, _ fs.DirEntry, err error) error {
		left = append(left, path)
		return err
	}))
	if got := strings.Join(left, " "); got != ". .kserver .kserver/lock" {
		t.Errorf("left: %s", got)
	}
}

func TestRootWritesAsTheOwner(t *testing.T) {
	s := New(t.TempDir())
	if os.Geteuid() != 0 || os.Chown(s.dir, 1234, 1234) != nil {
		t.Skip("only root can give files away")
	}
	_, err := put(t.Context(), s, "a/b", "x", objstore.Condition{})
	must(t, err)
	must(t, filepath.Walk(s.dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil && info.Sys().(*syscall.Stat_t).Uid != 1234 {
			t.Errorf("%s has another owner", path)
		}
		return err
	}))
}
