package cluster

import (
	"fmt"
	"log/slog"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/cluster/configs"
	"kserver/internal/slowtest"
)

// startNode starts a node of a cluster with these settings. The node stops at the end of the test at the latest.
func startNode(t *testing.T, id int, settings ...string) (b *Broker, stop func()) {
	t.Helper()
	slowtest.SkipIfShort(t)
	list := []configs.Setting{
		configs.FlagSetting("node.id", fmt.Sprint(id)), configs.FlagSetting("listeners", "PLAINTEXT://127.0.0.1:0"),
		configs.FlagSetting("num.network.threads", "1"), configs.FlagSetting("log.dirs", t.TempDir()),
	}
	for i := 0; i < len(settings); i += 2 {
		list = append(list, configs.FlagSetting(settings[i], settings[i+1]))
	}
	cfg, err := configs.ParseBroker(list...)
	if err != nil {
		t.Fatal(err)
	}
	b, err = newBroker(Config{Broker: cfg, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)).With("on", id)})
	if err == nil {
		err = b.Start()
	}
	if err != nil {
		t.Fatalf("node %d: %v", id, err)
	}
	stop = sync.OnceFunc(func() { stopBroker(t, b) })
	t.Cleanup(stop)
	return b, stop
}

// TestBrokersWithoutVote: broker-only nodes follow a controller, lead partitions, forward client
// requests to the controller, and reconnect after it restarts.
func TestBrokersWithoutVote(t *testing.T) {
	t.Parallel()
	address := freeAddresses(t, 1)[0]
	controller := []string{"controller.quorum.voters", "1@" + address, "listeners", "PLAINTEXT://127.0.0.1:0,CONTROLLER://" + address, "log.dirs", t.TempDir()}
	first, stop := startNode(t, 1, controller...)
	second, _ := startNode(t, 2, "process.roles", "broker", "controller.quorum.voters", "1@"+address)
	third, _ := startNode(t, 3, "process.roles", "broker", "controller.quorum.bootstrap.servers", address)
	for i, b := range []*Broker{second, third} {
		createTopic(t, client(t, b), fmt.Sprintf("t%d", i), 3, nil)
	}
	for _, b := range []*Broker{first, second, third} {
		waitFor(t, "the topics on every node", func() bool { _, ok := b.image().Topic("t1"); return ok })
		if b.image().ClusterID != first.image().ClusterID {
			t.Errorf("cluster %q and %q", b.image().ClusterID, first.image().ClusterID)
		}
	}
	cl := client(t, second, kgo.DefaultProduceTopic("t0"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	for i := range 9 {
		if err := cl.ProduceSync(testContext(t), &kgo.Record{Value: fmt.Append(nil, i)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	consume(t, third, "t0", 9)

	stop()
	first, _ = startNode(t, 1, controller...)
	createTopic(t, client(t, third), "after", 1, nil)
	waitFor(t, "a topic on every node", func() bool { _, ok := second.image().Topic("after"); return ok })
	if _, ok := first.image().Topic("t0"); !ok {
		t.Error("a topic has gone")
	}
}
