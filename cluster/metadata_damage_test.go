//go:build e2e

package cluster

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kserver/cluster/control/quorum"
	"kserver/cluster/control/takeover"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// corruptMetadata flips a bit in the first batch of a stopped node's metadata log. kept reports whether a
// directory that matches a pattern has the damaged segment.
func (c *restartable) corruptMetadata(id int) (kept func(pattern string) bool) {
	const first = "00000000000000000000.log"
	name := filepath.Join(c.metadataLogDir(id), first)
	segment, err := os.ReadFile(name)
	if err == nil {
		segment[recordbatch.HeaderSize+3] ^= 1
		err = os.WriteFile(name, segment, 0o600)
	}
	if err != nil {
		c.t.Fatal(err)
	}
	return func(pattern string) bool {
		names, _ := filepath.Glob(filepath.Join(pattern, first))
		if len(names) != 1 {
			return false
		}
		now, _ := os.ReadFile(names[0])
		return bytes.Equal(now, segment)
	}
}

func TestCorruptMetadataOfVoter(t *testing.T) {
	t.Parallel()
	c := newRestartable(t, "PLAINTEXT", []string{"broker,controller", "broker,controller", "broker,controller"})
	c.start(1, 2, 3)
	createFilled(t, c, client(t, c.nodes[0]), "t", 3, 5)
	c.stop(3)
	dir, kept := c.metadataLogDir(3), c.corruptMetadata(3)
	if err := takeover.LockOutKafka(vfs.OS, dir); err != nil {
		t.Fatal(err)
	}
	if _, err := recoverWith(t, c.config(3), false); err == nil || !kept(dir) {
		t.Fatalf("the plan of a recovery must fail and change nothing: %v", err)
	}
	if c.start(3); !kept(dir + ".*-stray") {
		t.Error("the damaged log was not set aside")
	}
	if b, err := os.ReadFile(filepath.Join(dir, takeover.QuorumStateFile)); string(b) != takeover.LockedOut {
		t.Errorf("nothing keeps Kafka from starting on the new log: %v", err)
	}
	c.stop(1)
	createOnNodes(t, c.nodes[1:], client(t, c.nodes[2]), "needs-the-vote", 1, 2, nil)
	consume(t, c.nodes[2], "t", 5)
}

func TestCorruptMetadataOfBrokerAndSoleVoter(t *testing.T) {
	t.Parallel()
	c := newRestartable(t, "PLAINTEXT", []string{"controller", "broker"})
	c.start(1, 2)
	createFilled(t, c, client(t, c.nodes[1]), "t", 1, 5)
	c.stop(2)
	if err := os.WriteFile(filepath.Join(filepath.Dir(c.metadataLogDir(2)), quorum.StateFile), []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	c.start(2)
	c.stop(2)
	if err := os.RemoveAll(c.metadataLogDir(2)); err != nil {
		t.Fatal(err)
	}
	c.start(2)
	consume(t, c.nodes[1], "t", 5)

	c.stop(2, 1)
	kept := c.corruptMetadata(1)
	if _, err := newBroker(c.config(1)); err == nil || !strings.Contains(err.Error(), "no other voter") || !kept(c.metadataLogDir(1)) {
		t.Errorf("the only voter must refuse to start and keep its log: %v", err)
	}
}
