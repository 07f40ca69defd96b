//go:build e2e

package main

import (
	"bufio"
	"context"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"kserver/internal/testkit/slowtest"
)

// wantReserved checks that a socket holds an address, so that the kernel gives its port to no socket that asks for a free one.
// The address must have had no connections, because those hold the port for a while after they close.
func wantReserved(t *testing.T, address string) {
	t.Helper()
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(fd)
	want := netip.MustParseAddrPort(address)
	if err := syscall.Bind(fd, &syscall.SockaddrInet4{Addr: want.Addr().As4(), Port: int(want.Port())}); err != syscall.EADDRINUSE {
		t.Errorf("%s is not reserved: %v", address, err)
	}
}

func TestDev(t *testing.T) {
	t.Parallel()
	slowtest.SkipIfShort(t)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	tmp, elsewhere := t.TempDir(), t.TempDir()
	file := t.TempDir() + "/dev.properties"
	if err := os.WriteFile(file, []byte("min.insync.replicas=1\nnum.partitions=2\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	dev := exec.CommandContext(ctx, os.Args[0], "dev", "--nodes", "3", "--port", "0",
		"--config", file, "--num.partitions", "7", "--override", "group.initial.rebalance.delay.ms=5")
	dev.Env = []string{asProgram + "=1", "TMPDIR=" + tmp, "KSERVER_METADATA_LOG_DIR=" + elsewhere, envCreateTopics + "=orders:3:5"}
	dev.Stderr = os.Stderr
	stdout, _ := dev.StdoutPipe()
	if err := dev.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(stdout)
	line := func(prefix string) []string {
		t.Helper()
		for lines.Scan() {
			if strings.HasPrefix(lines.Text(), prefix) {
				return strings.Fields(lines.Text())
			}
		}
		t.Fatalf("no line begins with %q", prefix)
		return nil
	}
	first, second, third := line("1 "), line("2 "), line("3 ")
	u := user{t, line("export ")[1:]}
	u.run(exitOK, "topic", "describe", "orders")
	_, settings, _ := user{t, nil}.execute("config", "get", "broker", "2", "--all", "-b", second[1])
	for _, want := range []string{" min.insync.replicas 1 ", " num.partitions 7 ", " group.initial.rebalance.delay.ms 5 "} {
		if !strings.Contains(strings.Join(strings.Fields(settings), " "), want) {
			t.Errorf("node 2 lacks%s", want)
		}
	}
	u.run(exitOK, "schema", "list", "--timeout", "1m")
	if resp, err := http.Get(first[2]); err != nil || resp.Body.Close() != nil || resp.StatusCode != http.StatusOK {
		t.Errorf("the console: %v, %v", resp, err)
	}
	pid := func(row []string) int {
		n, err := strconv.Atoi(row[4])
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	if err := syscall.Kill(pid(first), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	line("node 1 has ended")
	u.run(exitOK, "produce", "orders", "-v", "x", "--timeout", "1m")
	line("node 1 is back")
	if err := syscall.Kill(pid(third), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	line("node 3 has ended")
	wantReserved(t, strings.TrimPrefix(third[2], "http://"))

	if err := dev.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	if err := dev.Wait(); err != nil || syscall.Kill(pid(second), 0) == nil {
		t.Errorf("exit: %v, or node 2 still runs", err)
	}
	for _, dir := range []string{tmp, elsewhere} {
		if left, _ := os.ReadDir(dir); len(left) > 0 {
			t.Errorf("%s has %v", dir, left)
		}
	}
}
