//go:build e2e

package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/client/cli"
	"kserver/cluster/configs"
)

// policyCluster has three brokers, and sends Kafka's requests to the first.
type policyCluster struct {
	*testCluster
	broker *kgo.Broker
}

// startPolicyCluster gives the settings only to broker 3, which is no controller.
func startPolicyCluster(t *testing.T, ofThird ...configs.Setting) policyCluster {
	c := startCluster(t, configs.FlagSetting("num.partitions", "3"), configs.FlagSetting("default.replication.factor", "2"),
		configs.FlagSetting("balancer.enable", "false"), configs.FlagSetting("offsets.topic.num.partitions", "3"))
	c.start(2, "broker")
	c.start(3, "broker", ofThird...)
	cl, err := kgo.NewClient(kgo.SeedBrokers(strings.TrimPrefix(c.environ[0], cli.EnvBootstrap+"=")))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return policyCluster{c, cl.SeedBrokers()[0]}
}

// send returns the error of the last item of a request.
func (c policyCluster) send(req kmsg.Request) error {
	defer c.settle()
	resp, err := c.broker.Request(c.t.Context(), req)
	if err != nil {
		return err
	}
	var code int16
	var message *string
	switch r := resp.(type) {
	case *kmsg.MetadataResponse:
		code = r.Topics[0].ErrorCode
	case *kmsg.CreateTopicsResponse:
		code, message = r.Topics[len(r.Topics)-1].ErrorCode, r.Topics[len(r.Topics)-1].ErrorMessage
	case *kmsg.CreatePartitionsResponse:
		code, message = r.Topics[0].ErrorCode, r.Topics[0].ErrorMessage
	case *kmsg.AlterPartitionAssignmentsResponse:
		code, message = r.Topics[0].Partitions[0].ErrorCode, r.Topics[0].Partitions[0].ErrorMessage
	case *kmsg.AlterConfigsResponse:
		code, message = r.Resources[0].ErrorCode, r.Resources[0].ErrorMessage
	case *kmsg.IncrementalAlterConfigsResponse:
		code, message = r.Resources[len(r.Resources)-1].ErrorCode, r.Resources[len(r.Resources)-1].ErrorMessage
	case *kmsg.DeleteTopicsResponse:
		code, message = r.Topics[0].ErrorCode, r.Topics[0].ErrorMessage
	case *kmsg.DeleteRecordsResponse:
		code = r.Topics[0].Partitions[0].ErrorCode
	}
	if code == 0 {
		return nil
	}
	return fmt.Errorf("%w %s", kerr.ErrorForCode(code), *cmp.Or(message, new("(no message)")))
}

const requestMs = 60_000

// creation creates a topic with the given assignment, or else with the defaults.
func creation(topic string, validate bool, replicas ...[]int32) *kmsg.CreateTopicsRequest {
	t := kmsg.CreateTopicsRequestTopic{Topic: topic, NumPartitions: -1, ReplicationFactor: -1}
	for i, brokers := range replicas {
		a := kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i), Replicas: brokers}
		t.ReplicaAssignment = append(t.ReplicaAssignment, a)
	}
	return &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{t}, ValidateOnly: validate, TimeoutMillis: requestMs}
}

func growth(topic string, validate bool, added ...kmsg.CreatePartitionsRequestTopicAssignment) kmsg.Request {
	t := kmsg.CreatePartitionsRequestTopic{Topic: topic, Count: 2, Assignment: added}
	return &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{t}, ValidateOnly: validate, TimeoutMillis: requestMs}
}

func reassignment(topic string, replicas ...int32) kmsg.Request {
	req, p := kmsg.NewPtrAlterPartitionAssignmentsRequest(), kmsg.AlterPartitionAssignmentsRequestTopicPartition{Replicas: replicas}
	req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: topic}}
	req.Topics[0].Partitions = append(req.Topics[0].Partitions, p)
	return req
}

// alteration changes one setting of a topic, or of all brokers if topic is "".
func alteration(topic string, op kmsg.IncrementalAlterConfigOp, key, value string, validate bool) *kmsg.IncrementalAlterConfigsRequest {
	r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic}
	if r.Configs = append(r.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Op: op, Value: &value}); topic == "" {
		r.ResourceType = kmsg.ConfigResourceTypeBroker
	}
	return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{r}, ValidateOnly: validate}
}

// replacement replaces all settings of a topic.
func replacement(topic string, validate bool, settings ...kmsg.AlterConfigsRequestResourceConfig) kmsg.Request {
	r := kmsg.AlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, Configs: settings}
	return &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{r}, ValidateOnly: validate}
}

func deletion(t kmsg.DeleteTopicsRequestTopic) kmsg.Request {
	return &kmsg.DeleteTopicsRequest{Topics: []kmsg.DeleteTopicsRequestTopic{t}, TimeoutMillis: requestMs}
}

// Each rule refuses exactly the changes that break it.
func TestPolicyRulesAndChanges(t *testing.T) {
	t.Parallel()
	const (
		protected  = "topic.policy.protected=nothing,t*"
		factor     = "topic.policy.min.replication.factor=3"
		partitions = "topic.policy.max.partitions=1"
		replicas   = "topic.policy.max.replicas.per.broker=1"
		allowed    = "topic.policy.allowed.configs=retention.ms:700000000..,retention.bytes:-1,cleanup.policy:delete"
		set, unset = kmsg.IncrementalAlterConfigOpSet, kmsg.IncrementalAlterConfigOpDelete
	)
	ofNew, ofGrowth, ofLess := []string{factor, partitions, replicas, allowed}, []string{partitions, replicas}, []string{protected, allowed}
	short := kmsg.AlterConfigsRequestResourceConfig{Name: "retention.ms", Value: new("7")}
	for _, rule := range []string{protected, factor, partitions, replicas, allowed} {
		key, _, _ := strings.Cut(rule, "=")
		t.Run(key, func(t *testing.T) {
			t.Parallel()
			c, n := startPolicyCluster(t), 0
			old := func() string { // a topic from before the rule
				n++
				req := creation(fmt.Sprint("t", n), false, []int32{1, 2})
				req.Topics[0].Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "retention.ms", Value: new("800000000")}}
				if err := c.send(req); err != nil {
					t.Fatal(err)
				}
				return req.Topics[0].Topic
			}
			byID := old()
			known, _ := c.running[1].Requests().Image().Topic(byID)
			auto := &kmsg.MetadataRequest{AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: new("t-auto")}}}
			trim := kmsg.NewPtrDeleteRecordsRequest()
			trim.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: old(), Partitions: make([]kmsg.DeleteRecordsRequestTopicPartition, 1)}}
			changes := []struct {
				name      string
				request   kmsg.Request
				refusedBy []string
			}{
				{"creation", creation("t-new", false), ofNew},
				{"validated creation", creation("t-validated", true), ofNew},
				{"assignment", creation("t-assigned", false, []int32{1, 2}, []int32{2, 3}), ofNew},
				{"auto-creation", auto, ofNew},
				{"internal topic", creation("__transaction_state", false), nil},
				{"added partition", growth(old(), false), ofGrowth},
				{"validated partition", growth(old(), true), ofGrowth},
				{"assigned partition", growth(old(), false, kmsg.CreatePartitionsRequestTopicAssignment{Replicas: []int32{3, 1}}), ofGrowth},
				{"fewer replicas", reassignment(old(), 1), []string{factor}},
				{"move to an empty broker", reassignment(old(), 1, 3), nil},
				{"second move there", reassignment(old(), 1, 3), []string{replicas}},
				{"less retention", alteration(old(), set, "retention.ms", "7", false), ofLess},
				{"validated retention", alteration(old(), set, "retention.ms", "7", true), ofLess},
				{"more retention", alteration(old(), set, "retention.ms", "-1", false), nil},
				{"unset retention", alteration(old(), unset, "retention.ms", "", false), ofLess},
				{"appended compaction", alteration(old(), kmsg.IncrementalAlterConfigOpAppend, "cleanup.policy", "compact", false), ofLess},
				{"replaced settings", replacement(old(), false, short), ofLess},
				{"validated replacement", replacement(old(), true, short), ofLess},
				{"replacement by nothing", replacement(old(), false), ofLess},
				{"broker default", alteration("", set, "log.retention.bytes", "1000", false), ofLess},
				{"trim", trim, []string{protected}},
				{"deletion", deletion(kmsg.DeleteTopicsRequestTopic{Topic: new(old())}), []string{protected}},
				{"deletion by id", deletion(kmsg.DeleteTopicsRequestTopic{TopicID: known.ID}), []string{protected}},
			}
			c.run(exitOK, "config", "set", "broker", "default", rule)
			for _, change := range changes {
				err := c.send(change.request)
				named := strings.Contains(fmt.Sprint(err), key) || change.request == auto || change.request == trim
				if refused := slices.Contains(change.refusedBy, rule); refused != (err != nil) {
					t.Errorf("%s: %v", change.name, err)
				} else if refused && (!named || !errors.Is(err, kerr.PolicyViolation)) {
					t.Errorf("%s has the wrong error: %v", change.name, err)
				}
			}

			if rule == factor {
				c.contains(exitFailed, "topic alter t2 --replicas 1 --dry-run", key)
			}

			address := startBroker(t)
			c.run(exitOK, words("topic create t-mirror -p 3 -b "+address)...)
			c.run(exitOK, words("link create prod --topics .* --source "+address)...)
			if rule == protected {
				c.awaitOutput("t-mirror", "topic", "list")
				c.run(exitOK, words("config set topic t-mirror retention.ms=7 -b "+address)...)
				c.run(exitOK, words("link resume prod")...) // any change of the link spares the minute's wait for settings
			}
			c.awaitOutput(key, words("link status prod")...)
		})
	}
}

func TestPolicyKnowsTheDefaultsOfEachBroker(t *testing.T) {
	t.Parallel()
	c := startPolicyCluster(t, configs.FlagSetting("log.retention.hours", "1000"))
	c.run(exitOK, words("topic create ledger")...)
	c.run(exitOK, words("config set broker default topic.policy.protected=ledger")...)
	for _, change := range []string{"topic ledger retention.ms", "broker default log.retention.ms", "broker 3 log.retention.ms"} {
		c.contains(exitFailed, "config set "+change+"=864000000", "topic.policy.protected", "older than 10 days")
	}
	c.run(exitOK, words("config set topic ledger retention.ms=3600000000")...)
	c.contains(exitFailed, "config unset topic ledger retention.ms", "older than 7 days")
}

func TestPolicyJudgesARequestAsAWhole(t *testing.T) {
	t.Parallel()
	c := startPolicyCluster(t)
	c.run(exitOK, words("topic create ledger -p 1 -r 3 -c retention.ms=1000")...)
	c.run(exitOK, words("config set broker default topic.policy.protected=ledger topic.policy.max.replicas.per.broker=2")...)
	both := alteration("ledger", kmsg.IncrementalAlterConfigOpDelete, "retention.ms", "", true)
	both.Resources = append(both.Resources, alteration("", kmsg.IncrementalAlterConfigOpSet, "log.retention.ms", "7", true).Resources...)
	reversed := *both
	reversed.Resources = append(both.Resources[1:2:2], both.Resources[0])
	two := creation("a", false, []int32{1})
	two.Topics = append(two.Topics, creation("b", false, []int32{1}).Topics...)
	for _, req := range []kmsg.Request{both, &reversed, two} {
		if err := c.send(req); !errors.Is(err, kerr.PolicyViolation) {
			t.Errorf("%+v: %v", req, err)
		}
	}

	// Broker 1 is now full, but may replace a broker that is down.
	if err := c.send(creation("c", false, []int32{2, 3})); err != nil {
		t.Fatal(err)
	}
	c.kill(3)
	c.eventually("the ISR shrinks", func(m kadm.Metadata) bool { return len(m.Topics["c"].Partitions[0].ISR) == 1 })
	if err := c.send(reassignment("c", 2, 1)); err != nil {
		t.Error(err)
	}
}

func TestPolicyInCommands(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t, configs.FlagSetting("log.dirs", dir))}}
	u.run(exitOK, words("topic create old -c retention.ms=5000000")...)
	const policy = "config set broker default topic.policy.protected=old topic.policy.allowed.configs=retention.ms:..1000"
	u.run(exitOK, words(policy)...)
	u.contains(exitFailed, "config set broker 1 topic.policy.protected=", "only at default cluster level")

	u.run(exitOK, words("config set topic old segment.ms=5000")...)
	u.run(exitOK, words("produce old -v a")...)
	for _, line := range []string{"topic delete old", "topic delete-records old --before end", "config set topic old retention.ms=7"} {
		u.contains(exitFailed, line+" --dry-run", "matches old in topic.policy.protected")
	}
	u.run(exitFailed, words("topic alter old -p 2 -c retention.ms=7")...)
	u.contains(exitOK, "topic alter old -p 2 --dry-run", "1 -> 2")
	u.contains(client.ExitNotFound, "produce new -v a", "The default retention.ms=604800000 of topic new", "allows at most 1000")
	_, report, _ := user{t: t}.execute("doctor", "--log.dirs", dir, "--listeners", "PLAINTEXT://127.0.0.1:0")
	if !strings.Contains(report, "retention.ms=5000000 of topic old is outside") {
		t.Error(report)
	}
	u.run(exitOK, words("config unset broker default topic.policy.protected")...)
	u.run(exitOK, words("topic delete old")...)
}

func TestSourceCannotTrimAProtectedMirror(t *testing.T) {
	t.Parallel()
	source, address, _ := linkSource(t)
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t)}}
	u.run(exitOK, words("config set broker default topic.policy.protected=*")...)
	source.run(exitOK, words("topic delete-records orders --before 1")...)
	u.run(exitOK, words("link create prod --topics orders --source "+address)...)
	u.awaitMirrored(3)
	source.run(exitOK, words("topic delete-records orders --before end")...)
	for i, value := range words("d e") {
		source.run(exitOK, "produce", "orders", "-v", value)
		u.awaitMirrored(int64(4 + i))
	}
	u.prints("b\nc\nd\ne\n", words("consume orders -e")...)
	u.contains(exitFailed, "link delete prod --delete-mirrors --dry-run", "topic.policy.protected")

	// A refused setting does not hold back the other changes.
	source.run(exitOK, words("topic alter orders -c cleanup.policy=compact -c retention.ms=-1")...)
	source.run(exitOK, words("topic alter orders -p 2")...)
	source.run(exitOK, words("produce orders -p 1 -k k -v f")...)
	u.awaitOutput("f", words("consume orders -e -p 1")...)
	u.prints("-1\n", words("config get topic orders retention.ms")...)
	u.prints("\n", words("config get topic orders cleanup.policy")...) // neither side's cleanup may follow a failover
}

func TestProtectedMirrorKeepsExpiredRecordsWhileItsSourceDoes(t *testing.T) {
	t.Parallel()
	address := startBroker(t, configs.FlagSetting("log.initial.task.delay.ms", "3600000"))
	source := user{t, []string{cli.EnvBootstrap + "=" + address}}
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t, configs.FlagSetting("log.initial.task.delay.ms", "0"),
		configs.FlagSetting("log.retention.check.interval.ms", "10"))}}
	for _, topic := range words("kept trimmed") {
		source.run(exitOK, "topic", "create", topic, "-c", "retention.ms=1")
		source.run(exitOK, "produce", topic, "-v", "a")
	}
	u.run(exitOK, words("config set broker default topic.policy.protected=*")...)
	u.run(exitOK, words("link create prod --topics .* --source "+address)...)
	u.awaitMirrored(2)
	source.run(exitOK, words("topic delete-records trimmed --before end")...)
	u.awaitOutput(`"start_offset": 1`, words("topic describe trimmed -o json")...)
	u.prints("a\n", words("consume kept -e")...)
}

// These changes are valid at the source, but not with the mirror's local settings. Its old retention must not outlive them.
func TestTieredMirrorKeepsWhatItsSourceKeeps(t *testing.T) {
	t.Parallel()
	source, address, _ := linkSource(t)
	source.run(exitOK, words("topic create events")...)
	u := newBucketUser(t)
	u.startOne()
	u.run(exitOK, words("link create prod --topics orders|events --config remote.storage.enable=true "+
		"--config local.retention.bytes=9000 --source "+address)...)
	u.awaitMirrored(3)
	source.run(exitOK, words("config set topic orders cleanup.policy=compact")...)
	source.run(exitOK, words("config set topic events retention.ms=-1 retention.bytes=5000")...)
	u.run(exitOK, words("link resume prod")...) // any change of the link spares the minute's wait for settings
	u.awaitOutput(`"value": ""`, words("config get topic orders cleanup.policy -o json")...)
	u.awaitOutput("-1", words("config get topic events retention.ms")...)
}
