package diagnose

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestLogEnd checks that only the last lines of a long log are kept, without a partial first line.
func TestLogEnd(t *testing.T) {
	write := func(text string) string {
		file := filepath.Join(t.TempDir(), "log")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	var many strings.Builder
	for i := range logLines + 10 {
		fmt.Fprintf(&many, "line %d\n", i)
	}
	for _, c := range []struct{ file, begin string }{
		{write(many.String()), "line 10\n"},
		{write("password=" + strings.Repeat("planted ", logBytes/8) + "\nlast\n"), "last\n"},
	} {
		var out bytes.Buffer
		if err := writeLog(t.Context(), &out, c.file, newSecrets(Config{})); err != nil || !strings.HasPrefix(out.String(), c.begin) {
			t.Errorf("%v, %.100q, want %q", err, out.String(), c.begin)
		}
	}
}

// TestPartBounds checks that a part that hangs is abandoned, and a part that is too long is truncated.
func TestPartBounds(t *testing.T) {
	release := make(chan struct{})
	defer close(release)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	hangs := part{"hangs.txt", "", func(context.Context, io.Writer) error { <-release; return nil }}
	if g := gather(ended, hangs, newSecrets(Config{})); g.err == nil || !strings.Contains(g.text, "not complete: collecting this part took longer") {
		t.Errorf("%v, %q", g.err, g.text)
	}
	long := part{"long.txt", "", func(_ context.Context, w io.Writer) error {
		_, err := w.Write(bytes.Repeat([]byte("x"), maxPart+1))
		return err
	}}
	if g := gather(t.Context(), long, newSecrets(Config{})); len(g.text) > maxPart+100 || !strings.HasSuffix(g.text, "not complete: truncated after 8 MiB\n") {
		t.Errorf("%v, %d bytes", g.err, len(g.text))
	}
}

// TestDirBounds checks that only the largest partitions are listed when there are many.
func TestDirBounds(t *testing.T) {
	dir := t.TempDir()
	for i := range maxPartitions + 5 {
		name := filepath.Join(dir, fmt.Sprintf("t-%d", i))
		if err := os.Mkdir(name, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(name, "0.log"), make([]byte, i), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var out bytes.Buffer
	if err := writeDir(t.Context(), &out, dir); err != nil {
		t.Fatal(err)
	}
	text := out.String()
	if !strings.Contains(text, "\nt-24/") || strings.Contains(text, "\nt-4/") || !strings.Contains(text, "\n5 smaller directories are not listed.\n") {
		t.Error(text)
	}
}
