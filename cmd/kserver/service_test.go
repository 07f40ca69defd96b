package main

import (
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// The service manager is notified first that the broker is ready, then how long the shutdown may take.
func TestServiceManager(t *testing.T) {
	path := filepath.Join(t.TempDir(), "notify")
	manager, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer manager.Close()
	if err := manager.SetReadDeadline(time.Now().Add(10 * time.Second)); err != nil {
		t.Fatal(err)
	}
	heard := func(want string) {
		t.Helper()
		message := make([]byte, 1000)
		n, err := manager.Read(message)
		if err != nil || string(message[:n]) != want {
			t.Errorf("heard %q, %v, want %q", message[:n], err, want)
		}
	}
	t.Setenv("NOTIFY_SOCKET", path)
	withNode(t, &fakeNode{started: raise(syscall.SIGTERM)}, nil)
	if code, _, stderr := execute(t, nil, "--shutdown.timeout.ms", "90000"); code != exitOK {
		t.Fatalf("exit code %d: %s", code, stderr)
	}
	heard("READY=1\nSTATUS=serving PLAINTEXT://127.0.0.1:1234")
	heard("STOPPING=1\nSTATUS=completing the requests in flight\nEXTEND_TIMEOUT_USEC=150000000")

	withNode(t, &fakeNode{startErr: errors.New("no")}, nil)
	if code, _, _ := execute(t, nil); code != exitFailed {
		t.Fatalf("exit code %d", code)
	}
	if err := manager.SetReadDeadline(time.Now()); err != nil {
		t.Fatal(err)
	}
	if n, err := manager.Read(make([]byte, 100)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("a broker that does not start said %d bytes: %v", n, err)
	}
}

// With --log-format=json every line is a JSON object: log entries, the startup summary, and the final error.
func TestLogAsJSON(t *testing.T) {
	lines := func(code int, args ...string) (messages []string, last map[string]any) {
		t.Helper()
		got, stdout, stderr := execute(t, []string{"KSERVER_LOG_FORMAT=json"}, args...)
		if got != code || stdout != "" {
			t.Errorf("exit code %d, output %q", got, stdout)
		}
		for line := range strings.Lines(stderr) {
			last = nil
			if err := json.Unmarshal([]byte(line), &last); err != nil {
				t.Fatalf("%q: %v", line, err)
			}
			messages = append(messages, last["msg"].(string))
		}
		return messages, last
	}
	withNode(t, &fakeNode{started: raise(syscall.SIGTERM)}, nil)
	if got, _ := lines(exitOK); len(got) < 3 || strings.Join(got[len(got)-3:], ", ") != "started, stopping, stopped" {
		t.Errorf("%q", got)
	}
	withNode(t, nil, errors.New("no disk"))
	if _, last := lines(exitFailed); last["level"] != "ERROR" || last["msg"] != "no disk" {
		t.Errorf("%v", last)
	}
	if _, last := lines(exitUsage, "--num.partitions", "0"); !strings.Contains(last["msg"].(string), "num.partitions=0: Value must be at least 1") {
		t.Errorf("%v", last)
	}
}

// The journal of systemd gets the priority of each line, and no time.
func TestLogForTheJournal(t *testing.T) {
	var out strings.Builder
	style := logStyle{journal: true}
	logger := style.logger(&out, slog.LevelDebug).With("on", 1).WithGroup("g")
	logger.Debug("a")
	logger.Info("b", "time", 5)
	logger.Warn("c")
	logger.Error("d")
	style.writeError(&out, errors.New("two\nlines"))
	want := "<7>level=DEBUG msg=a on=1\n<6>level=INFO msg=b on=1 g.time=5\n<4>level=WARN msg=c on=1\n<3>level=ERROR msg=d on=1\n<3>kserver: two\n<3>lines\n"
	if out.String() != want {
		t.Errorf("%s\nwant\n%s", out.String(), want)
	}
	out.Reset()
	style.json = true
	if style.logger(&out, slog.LevelInfo).Info("a"); !strings.HasPrefix(out.String(), `<6>{"time":"`) {
		t.Error(out.String())
	}
}

// The broker reports when it starts with an empty data directory, because the path may be wrong.
func TestNewDirectoryIsSaid(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "lost+found"), 0o700); err != nil {
		t.Fatal(err)
	}
	missing := filepath.Join(dir, "missing")
	withNode(t, &fakeNode{started: raise(syscall.SIGTERM)}, nil)
	if _, stdout, _ := execute(t, nil, "--log.dirs", dir+","+missing); !strings.Contains(stdout, "data        "+dir+" (new, empty), "+missing+" (new, empty)\n") {
		t.Error(stdout)
	}
	const unset = "log.dirs is not set"
	if _, _, stderr := execute(t, nil); !strings.Contains(stderr, unset) {
		t.Error(stderr)
	}
	if _, stdout, stderr := execute(t, nil, "--log.dirs", dir); strings.Contains(stderr, unset) || !strings.Contains(stdout, "data        "+dir+"\n") {
		t.Error(stdout)
	}
}
