package objstoretest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"kserver/engine/objstore"
)

// TestContract tests what objstore.Store promises. open returns an empty store.
func TestContract(t *testing.T, open func(*testing.T) objstore.Store) {
	for _, test := range []struct {
		name string
		run  func(contract)
	}{
		{"ranges", contract.ranges},
		{"conditions", contract.conditions},
		{"race", contract.race},
		{"list", contract.list},
		{"delete", contract.delete},
		{"failed writes", contract.failedWrites},
		{"invalid keys", contract.invalidKeys},
	} {
		t.Run(test.name, func(t *testing.T) { test.run(contract{t, open(t)}) })
	}
}

type contract struct {
	*testing.T
	store objstore.Store
}

func (c contract) put(key, content string, only objstore.Condition) (string, error) {
	return c.store.Put(c.Context(), key, strings.NewReader(content), int64(len(content)), only)
}

func (c contract) mustPut(key, content string, only objstore.Condition) string {
	c.Helper()
	version, err := c.put(key, content, only)
	if err != nil || version == "" {
		c.Fatalf("put %s with %+v: version %q, %v", key, only, version, err)
	}
	return version
}

func (c contract) expect(key, content string) {
	c.Helper()
	if data, _, err := objstore.ReadAll(c.Context(), c.store, key, 100); err != nil || string(data) != content {
		c.Errorf("%s holds %q (%v), want %q", key, data, err, content)
	}
}

func (c contract) expectKeys(prefix, after string, limit int, want string) {
	c.Helper()
	infos, err := c.store.List(c.Context(), prefix, after, limit)
	var keys []string
	for _, info := range infos {
		keys = append(keys, info.Key)
		if info.Size != int64(len(info.Key)) || info.Modified.IsZero() {
			c.Errorf("listed %+v", info)
		}
	}
	if err != nil || !slices.Equal(keys, strings.Fields(want)) {
		c.Errorf("List(%q, %q, %d) = %q, %v; want %s", prefix, after, limit, keys, err, want)
	}
}

func (c contract) ranges() {
	data := make([]byte, 300_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // never fails
	for _, size := range []int64{0, 1, 299_999} {
		key := fmt.Sprint("a/b+c =", size)
		version, err := c.store.Put(c.Context(), key, bytes.NewReader(data), size, objstore.Condition{})
		if err != nil {
			c.Fatal(err)
		}
		for _, r := range [][2]int64{{0, -1}, {0, 0}, {0, 1}, {1, -1}, {7, 0}, {7, 100_000}, {7, math.MaxInt64}, {size, 1}, {size + 5, -1}} {
			body, info, err := c.store.Get(c.Context(), key, r[0], r[1])
			if err != nil {
				c.Fatalf("range %v of %d bytes: %v", r, size, err)
			}
			want := data[min(r[0], size):size]
			if r[1] >= 0 {
				want = want[:min(r[1], int64(len(want)))]
			}
			got, err := io.ReadAll(body)
			if err = errors.Join(err, body.Close()); err != nil || !bytes.Equal(got, want) {
				c.Errorf("range %v of %d bytes: read %d bytes (%v), want %d", r, size, len(got), err, len(want))
			}
			if info.Key != key || info.Size != size || info.Version != version || time.Since(info.Modified).Abs() > time.Hour {
				c.Errorf("range %v of %d bytes with version %s: %+v", r, size, version, info)
			}
		}
	}
	for _, key := range []string{"missing", "a", "a/b+c =1/below"} {
		if _, _, err := c.store.Get(c.Context(), key, 0, -1); !errors.Is(err, objstore.ErrNotFound) {
			c.Errorf("get %s: %v", key, err)
		}
	}
	if _, _, err := objstore.ReadAll(c.Context(), c.store, "a/b+c =1", 0); !errors.Is(err, objstore.ErrTooLarge) {
		c.Errorf("ReadAll above its limit: %v", err)
	}
}

func (c contract) conditions() {
	first := c.mustPut("k", "one", objstore.Condition{Absent: true})
	second := c.mustPut("k", "two", objstore.Condition{Version: first})
	for _, only := range []objstore.Condition{{Absent: true}, {Version: first}} {
		if _, err := c.put("k", "bad", only); !errors.Is(err, objstore.ErrConflict) {
			c.Errorf("put with %+v: %v", only, err)
		}
	}
	c.expect("k", "two")
	c.mustPut("k", "six", objstore.Condition{Version: second})
	c.mustPut("k", "ten", objstore.Condition{})
	c.expect("k", "ten")
}

// race lets several writers create one object, and then replace one version.
func (c contract) race() {
	only := objstore.Condition{Absent: true}
	for round := range 4 {
		versions, errs := make([]string, 8), make([]error, 8)
		var writers sync.WaitGroup
		for i := range versions {
			writers.Go(func() { versions[i], errs[i] = c.put("k", fmt.Sprint(round, i), only) })
		}
		writers.Wait()
		winner := slices.Index(errs, nil)
		if winner < 0 || slices.Contains(errs[winner+1:], nil) {
			c.Fatalf("round %d has no single winner: %v", round, errs)
		}
		c.expect("k", fmt.Sprint(round, winner))
		only = objstore.Condition{Version: versions[winner]}
	}
}

func (c contract) list() {
	c.expectKeys("", "", 10, "")
	const all = "a-1 a.b/x a/1/x a/1/y a/10/x a/2 a0 b"
	for _, key := range slices.Backward(strings.Fields(all)) {
		c.mustPut(key, key, objstore.Condition{})
	}
	c.expectKeys("", "", 100, all)
	c.expectKeys("", "", 3, "a-1 a.b/x a/1/x")
	c.expectKeys("", "a/1/x", 3, "a/1/y a/10/x a/2")
	c.expectKeys("a/1", "", 100, "a/1/x a/1/y a/10/x")
	c.expectKeys("a/1/", "", 100, "a/1/x a/1/y")
	c.expectKeys("a/", "a/1/z", 100, "a/10/x a/2")
	c.expectKeys("a/", "a/2", 100, "")
	c.expectKeys("c/", "", 100, "")
}

func (c contract) delete() {
	for _, key := range []string{"a/b/1", "a/b/2", "a/c"} {
		c.mustPut(key, key, objstore.Condition{})
	}
	if err := errors.Join(c.store.Delete(c.Context()), c.store.Delete(c.Context(), "a/b/1", "missing/1", "a/b/2")); err != nil {
		c.Fatal(err)
	}
	c.expectKeys("", "", 10, "a/c")
	c.mustPut("a/b/1", "again", objstore.Condition{Absent: true})
}

func (c contract) failedWrites() {
	c.mustPut("k", "k", objstore.Condition{})
	if _, err := c.store.Put(c.Context(), "k", strings.NewReader("short"), 6, objstore.Condition{}); err == nil {
		c.Error("a body that is too short was written")
	}
	ended, cancel := context.WithCancel(c.Context())
	cancel()
	_, putErr := c.store.Put(ended, "k", strings.NewReader("late"), 4, objstore.Condition{})
	_, _, getErr := c.store.Get(ended, "k", 0, -1)
	_, listErr := c.store.List(ended, "", "", 1)
	for i, err := range []error{putErr, getErr, listErr, c.store.Delete(ended, "k")} {
		if !errors.Is(err, context.Canceled) {
			c.Errorf("call %d after the context has ended: %v", i, err)
		}
	}
	c.expect("k", "k")
	c.expectKeys("", "", 10, "k")
}

func (c contract) invalidKeys() {
	for _, key := range []string{"", ".", "a/../b", "a//b", "a/"} {
		_, putErr := c.put(key, "x", objstore.Condition{})
		_, _, getErr := c.store.Get(c.Context(), key, 0, -1)
		if deleteErr := c.store.Delete(c.Context(), key); putErr == nil || getErr == nil || deleteErr == nil {
			c.Errorf("key %q: put %v, get %v, delete %v", key, putErr, getErr, deleteErr)
		}
	}
}
