package front

import (
	"net"
	"strings"
	"testing"
	"time"

	"kserver/cluster/api/handlers"
	"kserver/cluster/configs"
	"kserver/internal/testkit"
)

// TestLoad: the samples reflect the load of a running front end.
func TestLoad(t *testing.T) {
	cfg, err := configs.ParseBroker(configs.FlagSetting("listeners", "PLAINTEXT://127.0.0.1:0"))
	if err != nil {
		t.Fatal(err)
	}
	f, err := New(Config{
		Network: &cfg.Network, Descriptors: Descriptors{Connections: 8}, Disks: func() []DiskLoad { return []DiskLoad{{Path: "d"}} },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := f.Close(); err != nil {
			t.Error(err)
		}
	}()
	if _, err := f.Listen(); err != nil {
		t.Fatal(err)
	}
	if err := f.Serve(&handlers.Broker{Identity: handlers.Identity{Configs: cfg}}); err != nil {
		t.Fatal(err)
	}
	if err := f.Start(); err != nil {
		t.Fatal(err)
	}
	c, err := net.Dial("tcp", strings.TrimPrefix(f.Listening()[0], "PLAINTEXT://"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	eventually(t, "the watch to be woken", f.monitor.awake.Load)
	release := make(chan struct{})
	for range cfg.Network.Workers + 1 {
		f.Do(0, func() { <-release })
	}
	eventually(t, "a sample with a task that waits and loops that ran", func() bool {
		l := f.load()
		busy := time.Duration(0)
		for _, d := range l.loops {
			busy += d
		}
		return l.queued > 0 && busy > 0 && l.memoryLimit > 0 && len(l.disks) == 1
	})
	close(release)
	eventually(t, "no task to wait", func() bool { a := f.workers.waited(); return a == f.workers.waited() })
}

var eventually = testkit.Quick.WaitFor
