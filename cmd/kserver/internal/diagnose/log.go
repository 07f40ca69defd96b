package diagnose

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"

	"kserver/internal/lazy"
)

const (
	logLines = 2000
	// logBytes limits how much of the end of a log is read.
	logBytes = 4 << 20
)

// writeLog writes the last lines of a log file, or of the service's journal.
func writeLog(ctx context.Context, w io.Writer, file string, hide *secrets) error {
	text, err := readEnd(file)
	if file == "" {
		text, err = readJournal(ctx)
	}
	lines := strings.Split(strings.TrimRight(string(text), "\n"), "\n")
	lines = withoutSecrets(lines[max(0, len(lines)-logLines):], hide)
	if len(text) > 0 {
		fmt.Fprintln(w, strings.Join(lines, "\n"))
	}
	return err
}

// readEnd returns the last complete lines of a file. It drops a partial line, which could contain a
// secret value without the name that marks it as secret.
func readEnd(file string) ([]byte, error) {
	if file == "" {
		return nil, nil
	}
	f, err := os.OpenFile(file, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", file)
	}
	start := max(0, info.Size()-logBytes)
	text, err := io.ReadAll(io.NewSectionReader(f, start, logBytes))
	if start > 0 {
		_, text, _ = bytes.Cut(text, []byte("\n"))
	}
	return text, err
}

// readJournal asks systemd for the log of the service.
func readJournal(ctx context.Context) ([]byte, error) {
	cmd := exec.CommandContext(ctx, "journalctl", "-u", "kserver", "-n", strconv.Itoa(logLines), "--no-pager", "-q", "-o", "short-iso")
	text, err := cmd.Output()
	if failed, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%w: %s", err, bytes.TrimSpace(failed.Stderr))
	}
	if err == nil && len(text) == 0 {
		err = errors.New("the journal has no entries for the kserver service")
	}
	if err != nil {
		err = fmt.Errorf("%w; give the log file with --log", err)
	}
	return text, err
}

var (
	// namedSecret matches the name of a secret and the rest of the line. It also matches a value that
	// precedes the name.
	namedSecret = lazy.Regexp(`(?i)(?:\bvalue\b.*?)?([\w.-]*` + secretName + `[\w.-]*).+`)
	keyLine     = lazy.Regexp(`\A[A-Za-z0-9+/=]+\z`)
)

// withoutSecrets removes passwords, tokens, JAAS settings and private keys from log lines.
func withoutSecrets(lines []string, hide *secrets) []string {
	out := make([]string, 0, len(lines))
	inKey := false
	for _, line := range lines {
		begin, end := strings.LastIndex(line, "-----BEGIN "), strings.LastIndex(line, "-----END ")
		switch {
		case begin >= 0:
			inKey = end < begin
			line = line[:strings.Index(line, "-----BEGIN ")] + hidden
		case end >= 0:
			if !inKey { // the key began before the first line
				for i := len(out) - 1; i >= 0 && endsAsKey(out[i]); i-- {
					out[i] = hidden
				}
			}
			inKey, line = false, hidden
		case inKey:
			line = hidden
		}
		out = append(out, namedSecret().ReplaceAllString(hide.text(line), "${1} "+hidden))
	}
	return out
}

// endsAsKey reports whether the last word of a line could be part of a PEM key.
func endsAsKey(line string) bool {
	fields := strings.Fields(line)
	return len(fields) > 0 && keyLine().MatchString(fields[len(fields)-1])
}
