package interop

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/interop/broker"
)

// linkUser is the link's user at a source that requires a login.
const linkUser = "mirror"

var (
	// bothSites enforces ACLs, except for the test's own clients, and compacts often. Leaders move only when a node is
	// killed, because a promotion may be refused while one moves.
	bothSites = withSettings(map[string]string{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS",
		"log.cleaner.backoff.ms": "1000", "auto.leader.rebalance.enable": "false",
	})
	// sourceDefaults differ from the target's, and no topic overrides them.
	sourceDefaults = withSettings(map[string]string{"log.retention.hours": "1000", "message.max.bytes": "3000000"})
)

// TestLink mirrors every kind of topic under load while brokers of both clusters are killed, compares the two sides, and
// promotes the mirrors. Like a migration, it needs much of the machine and runs alone.
func TestLink(t *testing.T) {
	t.Run("4.4", func(t *testing.T) {
		s, err := newSecured(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		source := startSite(t, 3, bothSites, sourceDefaults, withKafka(t, "4.4.0"), func(spec *broker.Spec) {
			maps.Copy(spec.Settings, s.nodeSettings())
			spec.Listeners, spec.Settings["sasl.enabled.mechanisms"] = "SASL_SSL://127.0.0.1:0", wayScram
			spec.Settings["listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config"] = securityPackage + "scram.ScramLoginModule required;"
			spec.Users = []string{fmt.Sprintf("%s=[name=%s,password=%q]", wayScram, linkUser, passwordOf(linkUser))}
		})
		user, err := s.newAccount(linkUser)
		source.must(err)
		for _, b := range source.brokers { // a JVM's first login can take longer than a command waits
			client := newKgoAt(t, b.Listener("SASL_SSL"), franzSecurity(user, wayScram)...)
			source.await("a login", func() error { return client.Ping(source.ctx) })
		}
		file := writeFile(t, "prod.properties", s.properties(wayScram, "scram.ScramLoginModule", linkUser, passwordOf(linkUser))+
			"bootstrap.servers="+source.brokers[0].Listener("SASL_SSL")+","+source.brokers[1].Listener("SASL_SSL"))
		target := startSite(t, 3, bothSites, withSettings(map[string]string{"cluster.link.config.dir": filepath.Dir(file)}))
		testLink(source, target, "--source-config="+filepath.Base(file), 1)
		target.wantNowhere(passwordOf(linkUser))
	})
	t.Run("3.9", func(t *testing.T) {
		source := startSite(t, 3, bothSites, sourceDefaults, withKafka(t, "3.9.1"))
		testLink(source, startSite(t, 3, bothSites), "--source="+source.addr, 1)
	})
	t.Run("2.8", func(t *testing.T) {
		source := startSite(t, 3, bothSites, sourceDefaults, withKafka(t, "2.8.2"),
			withSettings(map[string]string{"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer"}))
		testLink(source, startSite(t, 3, bothSites), "--source="+source.addr, 2)
	})
	t.Run("kserver", func(t *testing.T) {
		source := startSite(t, 3, bothSites, sourceDefaults)
		testLink(source, startSite(t, 3, bothSites), "--source="+source.addr, 3)
	})
}

func testLink(source, target *site, sourceFlag string, sourceKills int) {
	source.fillForLink()
	plain := []kgo.CompressionCodec{kgo.NoCompression()}
	compressed := []kgo.CompressionCodec{kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()}
	stops := []func(){
		source.keepWriting(plain, linkPlain, linkCompacted, linkTrimmed), source.keepWriting(compressed, linkCompressed),
		source.keepTransacting("shop-1"), source.keepTransacting("shop-2"),
	}
	source.awaitGaps(linkCompacted)
	target.link("create", sourceFlag, "--topics", "orders.*", "--acls")
	target.awaitCopy(source, linkTopics[:len(linkTopics)-1]...)

	source.create(3, nil, linkLate)
	stops = append(stops, source.keepWriting(plain, linkLate))
	source.setConfig(kmsg.ConfigResourceTypeTopic, linkPlain, "retention.bytes", "5000000000") // it follows with the new partitions
	added, err := source.admin.CreatePartitions(source.ctx, 2, linkPlain)
	source.must(err, added.Error())
	mirrorThroughKills(source, target, sourceKills)
	for _, stop := range stops {
		stop()
	}
	source.awaitStable(linkTopics...)
	target.awaitCopy(source, linkTopics...)

	all, committed := source.read(kgo.ReadUncommitted(), linkTopics...), source.read(kgo.ReadCommitted(), linkTopics...)
	if p := (topicPartition{linkTransactional, 0}); len(committed[p]) == 0 || len(committed[p]) == len(all[p]) {
		source.t.Errorf("%d of %d records are committed, want both commits and aborts", len(committed[p]), len(all[p]))
	}
	if err := target.producer().ProduceSync(target.ctx, orders(linkPlain)...).FirstErr(); !errors.Is(err, kerr.PolicyViolation) {
		target.t.Errorf("a mirror answers a producer with %v, want POLICY_VIOLATION", err)
	}
	target.wantLogs("read_uncommitted", target.read(kgo.ReadUncommitted(), linkTopics...), all)
	target.wantLogs("read_committed", target.read(kgo.ReadCommitted(), linkTopics...), committed)
	target.link("verify")
	target.link("status")
	target.link("status", "--partitions", "--output", "json")
	target.link("promote")
	target.wantWritable(committed)
	target.link("delete")
	target.wantCopiedState()
	target.wantCleanLogs()
}

// mirrorThroughKills kills each node of the target in turn, and with the first sourceKills of them a node of the source:
// Kafka is slow to restart. The mirrors have to advance while these nodes are down.
func mirrorThroughKills(source, target *site, sourceKills int) {
	for i := range target.brokers {
		sites := []*site{target}
		if i < sourceKills {
			sites = append(sites, source)
		}
		source.trim(linkTrimmed, target.offsets(logEnds, linkTrimmed)[topicPartition{linkTrimmed, 0}]-3)
		target.logf("killing node %d", i+1)
		for _, s := range sites {
			s.must(s.brokers[i].Kill())
		}
		for _, s := range sites {
			s.awaitBrokers(2)
		}
		source.awaitWrites(linkTopics...)
		target.awaitCopy(source, linkTopics...)
		target.logf("the mirrors have advanced")
		for _, s := range sites {
			s.must(s.brokers[i].Run(s.ctx))
		}
		for _, s := range sites {
			s.awaitInSync()
		}
	}
}

// fillForLink creates the source's topics, a group, the ACLs of an application, and the fewest ACLs that a link needs.
func (s *site) fillForLink() {
	const literal, prefixed = kmsg.ACLResourcePatternTypeLiteral, kmsg.ACLResourcePatternTypePrefixed
	deny := allow("shop", kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTopic, literal, linkTrimmed)
	deny.PermissionType = kmsg.ACLPermissionTypeDeny
	resp, err := (&kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{
		allow(linkUser, kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, prefixed, "orders"),
		allow(linkUser, kmsg.ACLOperationDescribeConfigs, kmsg.ACLResourceTypeTopic, prefixed, "orders"),
		allow(linkUser, kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeGroup, literal, "*"),
		allow(linkUser, kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeCluster, literal, "kafka-cluster"),
		allow("shop", kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTopic, prefixed, "orders"), deny,
		allow("shop", kmsg.ACLOperationRead, kmsg.ACLResourceTypeGroup, literal, "billing"),
	}}).RequestWith(s.ctx, s.client)
	s.must(err)
	for _, result := range resp.Results {
		s.must(kerr.ErrorForCode(result.ErrorCode))
	}
	s.create(3, nil, linkPlain, linkCompressed, linkTransactional, linkTrimmed, "other")
	s.create(3, map[string]*string{
		"cleanup.policy": new("compact"), "segment.ms": new("2000"), "min.cleanable.dirty.ratio": new("0.01"),
	}, linkCompacted)
	s.must(s.producer().ProduceSync(s.ctx, orders(linkPlain, linkTrimmed)...).FirstErr())
	s.trim(linkTrimmed, 5) // inside a batch
	s.await("the commit", func() error {
		return s.admin.CommitAllOffsets(s.ctx, "billing", kadm.OffsetsList{{Topic: linkPlain, At: 7, Metadata: "note"}}.Offsets())
	})
}

// awaitGaps waits until compaction has removed records from partition 0.
func (s *site) awaitGaps(topic string) {
	s.await("compaction", func() error {
		s.awaitWrites(topic)
		if records := s.read(kgo.ReadUncommitted(), topic)[topicPartition{topic, 0}]; records[len(records)-1].Offset < int64(len(records)) {
			return errors.New("the offsets have no gap")
		}
		return nil
	})
}

// wantWritable writes to the promoted topics, also with a transactional id of the source. They must then have the committed
// records that they had before, followed by the new ones.
func (s *site) wantWritable(before map[topicPartition][]record) {
	written, committed := orders(linkTopics...), orders(linkTopics...)
	s.must(s.producer().ProduceSync(s.ctx, written...).FirstErr())
	client := s.producer(kgo.TransactionalID("shop-1"))
	s.must(transact(s.ctx, client, kgo.TryAbort, orders(linkTopics...)), transact(s.ctx, client, kgo.TryCommit, committed))
	want := maps.Clone(before)
	for _, r := range slices.Concat(written, committed) {
		p := topicPartition{r.Topic, r.Partition}
		want[p] = append(want[p], fromKgo(r))
	}
	s.wantLogs("after the promotion", s.read(kgo.ReadCommitted(), linkTopics...), want)
}

// wantCopiedState checks the target's topics, settings, group offsets and ACLs.
func (s *site) wantCopiedState() {
	topics, err := s.admin.ListTopics(s.ctx)
	s.must(err)
	same(s.t, "topics", fmt.Sprint(topics.Names()), fmt.Sprint(slices.Sorted(slices.Values(linkTopics))))
	for _, c := range []struct{ topic, key, want string }{
		{linkPlain, "retention.ms", "3600000000"}, {linkPlain, "retention.bytes", "5000000000"},
		{linkLate, "max.message.bytes", "3000000"}, {linkCompacted, "cleanup.policy", "compact"},
	} {
		configs, err := s.admin.DescribeTopicConfigs(s.ctx, c.topic)
		s.must(err)
		same(s.t, c.key+" of "+c.topic, configValue(configs, c.key), c.want)
	}
	offsets, err := s.admin.FetchOffsets(s.ctx, "billing")
	if o, _ := offsets.Lookup(linkPlain, 0); o.At != 7 || o.Metadata != "note" || o.LeaderEpoch != -1 {
		s.t.Errorf("the group is at %+v (%v), want offset 7 with its metadata and no epoch", o, err)
	}
	results, err := s.admin.DescribeACLs(s.ctx, kadm.NewACLs().AnyResource().Allow("User:shop").AllowHosts().Deny("User:shop").DenyHosts().
		Operations().ResourcePatternType(kadm.ACLPatternAny))
	s.must(err)
	var acls []string
	for _, result := range results {
		for _, a := range result.Described {
			acls = append(acls, fmt.Sprintf("%v %v %v %v %s;", a.Permission, a.Operation, a.Pattern, a.Type, a.Name))
		}
	}
	slices.Sort(acls)
	same(s.t, "ACLs", fmt.Sprint(acls),
		"[ALLOW READ LITERAL GROUP billing; ALLOW WRITE PREFIXED TOPIC orders; DENY WRITE LITERAL TOPIC orders.trimmed;]")
}

// wantNowhere stops the nodes, and looks for a secret in the commands' output, the nodes' logs, and their metadata.
func (s *site) wantNowhere(secret string) {
	s.must(broker.KillAll(s.brokers))
	if bytes.Contains(s.printed, []byte(secret)) {
		s.t.Error("a command has printed the secret")
	}
	for _, b := range s.brokers {
		files, err := filepath.Glob(filepath.Join(b.DataDir(), "__cluster_metadata-0", "*"))
		if len(files) == 0 {
			s.t.Errorf("node %d has no metadata files: %v", b.ID(), err)
		}
		for _, file := range append(files, b.LogFile()) {
			content, err := os.ReadFile(file)
			s.must(err)
			if bytes.Contains(content, []byte(secret)) {
				s.t.Errorf("the secret is in %s", file)
			}
		}
	}
}
