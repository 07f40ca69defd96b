//go:build e2e

package cluster

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/internal/testkit"
)

// brokerOn starts a node without a journal on a disk in memory.
func brokerOn(t *testing.T, layout testkit.Layout, id int, disk vfs.FS, settings ...string) (stop func()) {
	t.Helper()
	own := layout.Settings(id, "log.dirs", "/data", "log.journal.max.bytes", "0")
	return stopLater(t, start(t, Config{FS: disk}, append(own, settings...)...))
}

// TestReplicaThatLostRecordsDoesNotLead: both replicas of a partition go down, and only one returns.
// It is elected only if it certainly has all records. The controller itself has the default flush
// setting.
func TestReplicaThatLostRecordsDoesNotLead(t *testing.T) {
	t.Parallel()
	const records = 10
	relaxed := []string{"log.flush.interval.messages", "9223372036854775807"}
	must := func(t *testing.T, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	giveUp := func(t *testing.T, disk *vfs.Mem) { must(t, disk.Rename("/data/t-0", "/data/t-0-delete")) }
	loseJournal := func(t *testing.T, disk *vfs.Mem) { must(t, disk.MkdirAll("/data/commit-journal-lost")) }
	damage := func(t *testing.T, disk *vfs.Mem) {
		f, err := disk.OpenReadWrite("/data/t-0/00000000000000000000.log", false)
		must(t, err)
		size, err := f.Size()
		must(t, err)
		_, err = f.WriteAt([]byte{0xff}, size-2)
		must(t, err)
		must(t, f.Close())
	}
	// interrupted runs harm, then a start that recovers the logs and is killed before it registers.
	interrupted := func(harm func(*testing.T, *vfs.Mem)) func(*testing.T, *vfs.Mem) {
		return func(t *testing.T, disk *vfs.Mem) {
			harm(t, disk)
			logs, err := engine.OpenLogManager(engine.Config{Dirs: []string{"/data"}, FS: disk, NodeID: 3, Stepped: true})
			must(t, err)
			logs.Step()
			must(t, logs.Close())
		}
	}
	for name, test := range map[string]struct {
		settings []string // of the first run; the second has the defaults
		dynamic  bool     // the topic is written with flush.messages=1000, which is reset before the end
		crash    bool
		harm     func(*testing.T, *vfs.Mem)
		last     bool // it is the only candidate
		leads    bool
	}{
		"synced and crash":            {crash: true},
		"unsynced and clean stop":     {settings: relaxed, leads: true},
		"unsynced and crash":          {settings: relaxed, crash: true},
		"unsynced topic and crash":    {dynamic: true, crash: true},
		"given up":                    {harm: giveUp},
		"given up and two starts":     {harm: interrupted(giveUp)},
		"deleted after a crash":       {crash: true, harm: func(t *testing.T, disk *vfs.Mem) { must(t, disk.RemoveAll("/data/t-0")) }},
		"journal lost":                {last: true, harm: loseJournal},
		"journal lost and two starts": {last: true, harm: interrupted(loseJournal)},
		"damaged tail":                {crash: true, harm: damage},
		"damaged tail and two starts": {crash: true, harm: interrupted(damage)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, layout := testContext(t), newLayout(t, testkit.Combined, testkit.Broker, testkit.Broker)
			first, _ := startNode(t, 1, layout.Settings(1, "broker.session.timeout.ms", "60000")...)
			awaitBroker := func(id int32, active bool) {
				waitFor(t, "the broker's fence", func() bool { b, ok := first.image().Broker(id); return ok && b.Active() == active })
			}
			good, disk := vfs.NewMem(), vfs.NewMem()
			stopGood, stop := brokerOn(t, layout, 2, good), brokerOn(t, layout, 3, disk, test.settings...)
			awaitBroker(2, true)
			awaitBroker(3, true)

			cl := client(t, first, kgo.DefaultProduceTopic("t"))
			create := kmsg.NewPtrCreateTopicsRequest()
			create.Topics = []kmsg.CreateTopicsRequestTopic{{
				Topic: "t", NumPartitions: -1, ReplicationFactor: -1,
				ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{2, 3}}},
				Configs:           []kmsg.CreateTopicsRequestTopicConfig{{Name: "min.insync.replicas", Value: new("2")}},
			}}
			if test.last {
				create.Topics[0].Configs[0].Value = new("1")
			}
			if test.dynamic {
				create.Topics[0].Configs = append(create.Topics[0].Configs, kmsg.CreateTopicsRequestTopicConfig{Name: "flush.messages", Value: new("1000")})
			}
			_, err := create.RequestWith(ctx, cl)
			must(t, err)
			for range records {
				must(t, cl.ProduceSync(ctx, &kgo.Record{Value: []byte("x")}).FirstErr())
			}
			if test.crash {
				waitFor(t, "the list of unsynced topics", func() bool { _, err := disk.Stat("/data/kserver-unsynced"); return err == nil })
				disk = disk.Kill()
			}
			if test.last {
				stopGood()
			}
			stop()
			stopGood()
			awaitBroker(2, false)
			awaitBroker(3, false)
			if test.dynamic {
				_, err := kadm.NewClient(client(t, first)).AlterTopicConfigs(ctx, []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "flush.messages"}}, "t")
				must(t, err)
			}
			if test.harm != nil {
				test.harm(t, disk)
			}

			brokerOn(t, layout, 3, disk)
			awaitBroker(3, true)
			if p := first.topic(t, "t").Partitions[0]; (p.Leader != metadata.NoLeader) != test.leads {
				t.Fatalf("the leader is %d, the ELR %v", p.Leader, p.ELR)
			}
			brokerOn(t, layout, 2, good)
			inSync(t, first, "t")
			consume(t, first, "t", records)
		})
	}
}
