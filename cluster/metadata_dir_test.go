//go:build e2e

package cluster

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/protocol"
)

func TestSeparateMetadataDir(t *testing.T) {
	t.Parallel()
	fault := vfs.NewFault(vfs.NewMem())
	b := serveOn(t, fault, "/data", "metadata.log.dir", "/meta")
	createTopic(t, client(t, b), "t", 4, nil)
	if code, message := produceCode(t, b, 0); code != protocol.None {
		t.Fatal(code, message)
	}
	stopBroker(t, b)

	b = serveOn(t, fault, "/data", "metadata.log.dir", "/meta")
	for _, l := range b.logs.Logs() {
		if tp := l.TopicPartition(); (tp.Topic == protocol.ClusterMetadataTopic) != (l.Dir() == "/meta") {
			t.Errorf("%s is in %s", tp, l.Dir())
		}
	}
	if self, _ := b.image().Broker(1); len(self.LogDirs) != 1 || self.LogDirs[0] != b.logs.PartitionDirs()[0].ID {
		t.Errorf("registered directories: %v", self.LogDirs)
	}
	if dirs := b.replicas.LogDirs(func(engine.TopicPartition) bool { return true }); len(dirs) != 1 || len(dirs[0].Replicas) != 4 {
		t.Errorf("described directories: %v", dirs)
	}
	if _, err := newOn(t, fault, "/other", "metadata.log.dir", "/meta"); !errors.Is(err, engine.ErrLocked) {
		t.Errorf("a second node with the same metadata.log.dir: %v", err)
	}

	fault.AddRule(vfs.Rule{Glob: "/meta/*/*", Err: syscall.EIO})
	if err := b.logs.Checkpoint(); err == nil { // of the new leader epoch
		t.Fatal("nothing was written")
	}
	select {
	case err := <-b.Failed():
		if !strings.Contains(err.Error(), "/meta") {
			t.Error(err)
		}
	case <-time.After(20 * time.Second):
		t.Error("the node goes on without its metadata")
	}
	_ = b.Close() // reports the failed directory
}

// The node has no partitions, so only the directories show that it has metadata, such as ACLs and users.
func TestMetadataDirDoesNotBeginEmpty(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ before, dirs, after, want string }{
		"left in log.dirs":       {"", "/a,/b", "/meta", "the metadata log is in /a"},
		"another of log.dirs":    {"/b", "/a,/b", "/a", "the metadata log is in /b"},
		"disk that is not there": {"/meta", "/a,/b", "/empty", "is its disk mounted?"},
		"key removed":            {"/meta", "/a,/b", "", "set metadata.log.dir=/meta"},
		"key set to log.dirs":    {"/meta", "/a,/b", "/b", "set metadata.log.dir=/meta"},
	} {
		t.Run(name, func(t *testing.T) {
			mem := vfs.NewMem()
			stopBroker(t, serveOn(t, mem, c.dirs, "metadata.log.dir", c.before))
			if _, err := newOn(t, mem, c.dirs, "metadata.log.dir", c.after); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Fatalf("got %v, want %q", err, c.want)
			}
			stopBroker(t, serveOn(t, mem, c.dirs, "metadata.log.dir", c.before))
		})
	}
}

func TestMetadataLogMovesToItsOwnDir(t *testing.T) {
	t.Parallel()
	mem, _, _ := twoDisks(t)
	if _, err := newOn(t, mem, "/two", "metadata.log.dir", "/one"); err == nil || !strings.Contains(err.Error(), "add it to log.dirs") {
		t.Fatalf("with partitions in metadata.log.dir: %v", err)
	}
	if err := errors.Join(mem.MkdirAll("/meta"), mem.Rename("/one/__cluster_metadata-0", "/meta/__cluster_metadata-0")); err != nil {
		t.Fatal(err)
	}
	for i := range int32(2) {
		b := serveOn(t, mem, "/one,/two", "metadata.log.dir", "/meta")
		createTopic(t, client(t, b), "u"+strings.Repeat("u", int(i)), 1, nil)
		if p, err := b.replicas.Partition("t", i); err != nil || p.Log().LogEndOffset() != 1 {
			t.Errorf("partition %d: %v", i, err)
		}
		stopBroker(t, b)
	}
}

func TestMetadataLogMovesBackToLogDirs(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	stopBroker(t, serveOn(t, mem, "/a,/b", "metadata.log.dir", "/meta"))
	if err := mem.Rename("/meta/__cluster_metadata-0", "/a/__cluster_metadata-0"); err != nil {
		t.Fatal(err)
	}
	stopBroker(t, serveOn(t, mem, "/a,/b"))
	if _, err := mem.Stat("/b/kserver-metadata-dir"); err == nil {
		t.Error("/b still points to /meta")
	}
}

// amongSilentVoters returns the settings of a voter whose peers never respond, and which soon gives up.
func amongSilentVoters(t *testing.T, settings ...string) []string {
	var voters []string
	for id := 1; id <= 3; id++ {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
		voters = append(voters, fmt.Sprintf("%d@%s", id, l.Addr()))
	}
	return append([]string{
		"controller.quorum.voters", strings.Join(voters, ","), "initial.broker.registration.timeout.ms", "1",
		"listeners", "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0",
	}, settings...)
}

// The first start leaves an empty metadata log. A restart must not mistake it for the log of a new cluster.
func TestMetadataLogStaysMissingAfterRestart(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	b := serveOn(t, mem, "/data", "metadata.log.dir", "/meta")
	createTopic(t, client(t, b), "t", 1, nil)
	stopBroker(t, b)
	for start := range 2 {
		_, err := newOn(t, mem, "/data", amongSilentVoters(t, "metadata.log.dir", "/unmounted")...)
		if err == nil || !strings.Contains(err.Error(), "is missing from /data") {
			t.Errorf("start %d: %v", start, err)
		}
	}
}

func TestMetadataDirOfControllerIsNotMounted(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	stopBroker(t, serveOn(t, mem, "/data", "metadata.log.dir", "/meta"))
	settings := amongSilentVoters(t, "process.roles", "controller", "listeners", "CONTROLLER://127.0.0.1:0", "metadata.log.dir", "/unmounted")
	if _, err := newOn(t, mem, "/data", settings...); err == nil || !strings.Contains(err.Error(), "is its disk mounted?") {
		t.Fatalf("got %v", err)
	}
}
