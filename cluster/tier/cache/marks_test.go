package cache

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/pagecache"
)

// A download is sent unread, also after its file was closed, until another program has opened the file.
func TestDownloadIsVerifiedOnce(t *testing.T) {
	warm, dir := pagecache.NewWarmer(pagecache.Config{}), t.TempDir()
	defer warm.Close()
	f := newFixture(t, func(c *Config) { c.FS, c.Dir, c.Warm = vfs.OS, dir, warm })
	src := f.small("a")
	f.expect(src, new(wakes), ErrPending)
	f.advance(0)
	to, err := os.Create(filepath.Join(t.TempDir(), "socket"))
	if err != nil {
		t.Fatal(err)
	}
	defer to.Close()
	send := func() error {
		r, err := f.read(src, new(wakes))
		if err != nil {
			t.Fatal(err)
		}
		defer r.Release()
		r.SetForConsumer()
		_, err = r.SendTo(int(to.Fd()), 0, r.Len())
		return err
	}
	for range 2 {
		if err := send(); err != nil || warm.Stats().VerifiedBytes > 0 {
			t.Errorf("%d bytes were verified, %v", warm.Stats().VerifiedBytes, err)
		}
		f.mu.Lock()
		f.closeFile(f.lookUp(src).chunk)
		f.mu.Unlock()
		f.advance(0)
	}
	other, err := os.OpenFile(filepath.Join(dir, "1"+fileSuffix), os.O_WRONLY, 0)
	if err == nil {
		_, err = other.WriteAt([]byte("rot"), 1000)
	}
	if err := errors.Join(err, other.Close()); err != nil {
		t.Fatal(err)
	}
	if err := send(); !errors.Is(err, engine.ErrCorrupt) {
		t.Errorf("a changed file: %v", err)
	}
}
