package profiles

import (
	"net"
	"os"
	"path/filepath"
	"testing"
)

func TestOnlyAnAbandonedSocketIsReplaced(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	first, err := Serve(path)
	if err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the socket is %v, %v", info, err)
	}
	if _, err := Serve(path); err == nil {
		t.Error("a socket in use was replaced")
	}
	first.(*net.UnixListener).SetUnlinkOnClose(false) // as after a kill
	first.Close()
	second, err := Serve(path)
	if err != nil {
		t.Fatal(err)
	}
	for profile, served := range map[string]bool{"heap": true, "cmdline": false} {
		if _, err := Fetch(t.Context(), path, profile, 1<<20); (err == nil) != served {
			t.Errorf("%s: %v", profile, err)
		}
	}
	second.Close()
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Serve(path); err == nil {
		t.Error("a regular file was replaced")
	}
}
