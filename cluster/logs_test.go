package cluster

import (
	"crypto/rand"
	"log/slog"
	"syscall"
	"testing"

	"kserver/internal/clock"
)

// The engine reports failures as soon as the logs are open, which is before the control plane exists.
func TestLogDirFailsBeforeNodeIsComposed(t *testing.T) {
	t.Parallel()
	failing := t.TempDir()
	cfg := parseSettings(t, "log.dirs", t.TempDir()+","+failing)
	logger := slog.New(slog.NewTextHandler(t.Output(), nil))
	n := &Node{cfg: Config{Broker: cfg, Logger: logger}, env: Environment{Clock: clock.System, Random: rand.Reader}, logger: logger}
	if err := n.openLogs(); err != nil {
		t.Fatal(err)
	}
	n.dirFailed(failing, syscall.EIO)
	select {
	case err := <-n.Failed():
		t.Errorf("the node stops although another directory is online: %v", err)
	default:
	}
	if err := n.closeLogs(); err != nil {
		t.Error(err)
	}
}
