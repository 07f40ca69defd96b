package cluster

import (
	"bytes"
	"crypto/ecdh"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"kserver/engine/vfs"
)

func TestSealingKeyIsRepaired(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	load := func(fsys vfs.FS, dirs ...string) *ecdh.PrivateKey {
		t.Helper()
		log.Reset()
		key, err := loadSealingKey(fsys, dirs, slog.New(slog.NewTextHandler(&log, nil)))
		if err != nil {
			t.Fatal(err)
		}
		return key
	}
	first, second := t.TempDir(), t.TempDir()
	file := filepath.Join(first, sealingKeyFile)
	key := load(vfs.OS, first, second)
	flipped := encodeSealingKey(key)
	flipped[5] ^= 1
	for name, damaged := range map[string][]byte{"empty": nil, "flipped": flipped, "long": append(encodeSealingKey(key), 0)} {
		if err := os.WriteFile(file, damaged, 0o600); err != nil {
			t.Fatal(err)
		}
		if !load(vfs.OS, first, second).Equal(key) || !strings.Contains(log.String(), "damaged") || !load(vfs.OS, first).Equal(key) {
			t.Errorf("%s: the intact copy has not replaced it, or nothing was logged", name)
		}
	}

	// The only copy cannot be read for one run. Nothing may take its place, not even in a new directory before it.
	added := t.TempDir()
	load(vfs.NewFault(vfs.OS, vfs.Rule{Op: vfs.OpRead, Glob: file, Err: syscall.EIO}), added, first)
	if !strings.Contains(log.String(), "cannot read") || !load(vfs.OS, added, first).Equal(key) {
		t.Error("a read error has cost the key, or nothing was logged")
	}

	if err := os.Truncate(file, 0); err != nil {
		t.Fatal(err)
	}
	if next := load(vfs.OS, first); !load(vfs.OS, first).Equal(next) {
		t.Error("the successor of a damaged key was not stored")
	}
}
