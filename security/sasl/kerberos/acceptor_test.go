package kerberos

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// TestConfOfAnAcceptor: the configured file supplies the realm of a principal, and must exist.
func TestConfOfAnAcceptor(t *testing.T) {
	dir := t.TempDir()
	conf, keytab := filepath.Join(dir, "krb5.conf"), filepath.Join(dir, "empty.keytab")
	for path, text := range map[string]string{conf: "[libdefaults]\ndefault_realm = OURS.EXAMPLE\n", keytab: "\x05\x02\x00\x00\x00\x00"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for path, want := range map[string]string{conf: "no key for kafka/h@OURS.EXAMPLE", conf + ".missing": "java.security.krb5.conf"} {
		_, err := NewAcceptor(Service{Keytab: keytab, Principal: "kafka/h", Conf: path}, new(Replays), time.Now, slog.New(slog.DiscardHandler))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", path, err, want)
		}
	}
}
