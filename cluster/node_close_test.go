package cluster

import (
	"context"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/api/handlers"
	"kserver/cluster/peer"
	"kserver/cluster/peer/peertest"
	"kserver/engine/objstore"
	"kserver/engine/objstore/objstoretest"
	"kserver/engine/vfs"
	"kserver/internal/clock"
	"kserver/internal/testkit"
)

// openAlone opens a single node without sockets. store may be nil.
func openAlone(t *testing.T, cfg Config, store objstore.Store) *Node {
	t.Helper()
	connect := func() peer.Pool {
		return peertest.NewNetwork(clock.System, 1).Join(1, func(kmsg.Request, func(kmsg.Response)) {})
	}
	n, err := newNode(cfg, connect, Environment{
		Endpoints: map[string]handlers.Endpoint{"PLAINTEXT": {Host: "node", Port: 9092}}, Store: store,
	})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// TestCloseIsLast: when Close returns, no goroutine of the node can still write to the log.
func TestCloseIsLast(t *testing.T) {
	cfg := parseSettings(t, "log.dirs", t.TempDir())
	log := &slowLog{Handler: slog.NewTextHandler(t.Output(), nil), closed: make(chan struct{}), late: make(chan string, 10)}
	n := openAlone(t, Config{Broker: cfg, Logger: slog.New(log)}, nil)
	if err := n.Join(t.Context()); err != nil {
		t.Error(err)
	}
	if err := n.Close(); err != nil {
		t.Error(err)
	}
	close(log.closed)
	select {
	case message := <-log.late:
		t.Errorf("written after Close: %s", message)
	case <-time.After(2 * slowLogDelay):
	}
}

// slowLogDelay is far longer than Close takes if it does not wait.
const slowLogDelay = 200 * time.Millisecond

// slowLog delays each log line, so that a Close that does not wait for the line returns first.
type slowLog struct {
	slog.Handler
	closed chan struct{}
	late   chan string
}

func (h *slowLog) Handle(ctx context.Context, r slog.Record) error {
	select {
	case <-h.closed:
		h.late <- r.Message
		return nil
	case <-time.After(slowLogDelay):
		return h.Handler.Handle(ctx, r)
	}
}

// TestCloseAndTheStore closes a node while it renews its claim on the bucket. A store in a directory cannot cancel a system call.
func TestCloseAndTheStore(t *testing.T) {
	for name, c := range map[string]struct {
		writeTakes, closeTakes time.Duration
		warns                  bool
	}{
		"a sound store costs nothing": {0, 0, false},
		"a slow write is awaited":     {time.Second, time.Second, false},
		"a hung write is reported":    {time.Hour, 5 * time.Second, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var log testkit.Log
				disk := vfs.NewMem()
				store := &slowOwner{Store: objstoretest.New(time.Now), takes: c.writeTakes, began: make(chan struct{}, 1)}
				cfg := parseSettings(t, "log.dirs", "/data", "remote.log.storage.url", "file:///bucket")
				n := openAlone(t, Config{Broker: cfg, FS: disk, DisableWarm: true, Logger: logger(t, 1, &log)}, store)
				if err := n.Join(t.Context()); err != nil {
					t.Error(err)
				}
				<-store.began
				began := time.Now()
				if left := closeAndRecover(t, n); strings.Contains(left, "bucket.WriteOwner") != c.warns {
					t.Errorf("the check for goroutines says %q", left)
				}
				if took := time.Since(began); took != c.closeTakes {
					t.Errorf("Close took %v, want %v", took, c.closeTakes)
				}
				if warned := log.Line("work that hangs", "bucket.WriteOwner") != ""; warned != c.warns {
					t.Errorf("the log names the write: %v", warned)
				}
				if _, err := disk.Stat("/data/.kafka_cleanshutdown"); err != nil {
					t.Errorf("the logs are not closed cleanly: %v", err)
				}
				writes := store.Calls(objstoretest.Put)
				time.Sleep(2 * time.Hour)
				if late := store.Calls(objstoretest.Put) - writes; late > 0 && !c.warns {
					t.Errorf("%d writes after Close", late)
				}
			})
		})
	}
}

// closeAndRecover closes a node, and returns the panic with which a test learns of a goroutine that is left.
func closeAndRecover(t *testing.T, n *Node) (left string) {
	defer func() { left, _ = recover().(string) }()
	if err := n.Close(); err != nil {
		t.Error(err)
	}
	return ""
}

// slowOwner is a store in which a write of the owner takes its time, even if it is canceled.
type slowOwner struct {
	*objstoretest.Store
	takes time.Duration
	began chan struct{}
}

func (s *slowOwner) Put(ctx context.Context, key string, body io.ReaderAt, size int64, only objstore.Condition) (string, error) {
	if key == "owner" {
		select {
		case s.began <- struct{}{}:
		default: // an earlier write has not been noticed yet
		}
		time.Sleep(s.takes)
		ctx = context.WithoutCancel(ctx)
	}
	return s.Store.Put(ctx, key, body, size, only)
}
