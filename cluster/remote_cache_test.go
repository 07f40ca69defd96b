//go:build e2e

package cluster

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/cluster/tier/manifest"
)

// The cache deletes the chunks below this offset; its own tests show when.
func TestLogStartOfRemoteCache(t *testing.T) {
	t.Parallel()
	ctx, b := testContext(t), startBroker(t, "epoll", t.TempDir(), remoteSettings(t.TempDir())...)
	defer stopBroker(t, b)
	cl := client(t, b, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	admin := kadm.NewClient(cl)
	createTopic(t, cl, "t", 1, remoteTopic())
	createTopic(t, cl, "deleted", 1, remoteTopic())
	produceNumbered(t, cl, "t", 0, 10)
	awaitRemote(t, b, "t", 0)
	id, deleted := manifest.Partition{TopicID: b.topic(t, "t").ID}, manifest.Partition{TopicID: b.topic(t, "deleted").ID}
	await := func(what string, id manifest.Partition, want int64) {
		t.Helper()
		waitFor(t, "the log start of "+what, func() bool { return b.remoteLogStart(id) == want })
	}
	await("a tiered partition", id, 0)
	await("a partition without a replica", manifest.Partition{TopicID: id.TopicID, Index: 1}, math.MaxInt64)

	var below kadm.Offsets
	below.AddOffset("t", 0, 7, -1)
	if r, err := admin.DeleteRecords(ctx, below); err != nil || r.Error() != nil {
		t.Fatal(r, err)
	}
	await("a trimmed partition", id, 7)

	off := []kadm.AlterConfig{{Name: "remote.storage.enable", Value: new("false")}, {Name: "remote.log.delete.on.disable", Value: new("true")}}
	if r, err := admin.AlterTopicConfigs(ctx, off, "t"); err != nil || r[0].Err != nil {
		t.Fatal(r, err)
	}
	await("a topic that is no longer tiered", id, math.MaxInt64)

	if _, err := admin.DeleteTopic(ctx, "deleted"); err != nil {
		t.Fatal(err)
	}
	await("a deleted topic", deleted, math.MaxInt64)
}

func TestStartDeletesUnusedRemoteCaches(t *testing.T) {
	t.Parallel()
	for name, settings := range map[string][]string{"with a store": remoteSettings(t.TempDir()), "without a store": nil} {
		t.Run(name, func(t *testing.T) {
			dirs := []string{t.TempDir(), t.TempDir()}
			var files []string
			for _, dir := range dirs {
				file := filepath.Join(dir, "remote-log-index-cache", "1.chunk")
				if err := errors.Join(os.Mkdir(filepath.Dir(file), 0o700), os.WriteFile(file, []byte("records"), 0o600)); err != nil {
					t.Fatal(err)
				}
				files = append(files, file)
			}
			defer stopBroker(t, startBroker(t, "epoll", dirs[0]+","+dirs[1], settings...))
			for _, file := range files {
				waitFor(t, "the deletion of "+file, func() bool { _, err := os.Stat(file); return os.IsNotExist(err) })
			}
		})
	}
}
