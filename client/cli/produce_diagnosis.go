package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
)

// minCheckedAge is the minimum age of a record for which produce checks the topic's retention.
const minCheckedAge = time.Hour

// notCreated explains why the broker did not create a topic automatically.
func (cc *clusterClient) notCreated(topic string) error {
	ctx, cancel := context.WithTimeout(cc.signals, cc.conn.Timeout)
	defer cancel()
	answers, err := cc.adm.ValidateCreateTopics(ctx, -1, -1, nil, topic)
	if a := answers[topic]; err == nil && a.Err != nil && !errors.Is(a.Err, kerr.TopicAlreadyExists) {
		return client.Failf(client.ExitNotFound, "there is no such topic, and the broker cannot create it: %w", createError(topic, -1, a.Err, a.ErrMessage))
	}
	return client.Failf(client.ExitNotFound, "there is no topic %s, and the broker does not create topics automatically; run kserver topic create %s", topic, topic)
}

// notAllowed explains POLICY_VIOLATION, whose message the client drops.
func (cc *clusterClient) notAllowed(topic string) error {
	ctx, cancel := cc.step()
	defer cancel()
	found, err := cc.topicAccess(ctx, []string{topic})
	if err == nil && len(found) == 1 && found[0].ErrorCode == kerr.UnknownTopicOrPartition.Code {
		return cc.notCreated(topic)
	}
	return client.TopicError(topic, kerr.PolicyViolation,
		"it accepts no records; on kserver it is a read-only mirror: write to its source, or see kserver link alter --forward")
}

// notAccepted explains why the cluster accepts no records for a topic: partitions are offline or have
// too few in-sync replicas, or a disk is full. partition is the target, or anyPartition. It returns
// nil if it finds no such cause.
func (cc *clusterClient) notAccepted(topic string, partition int32) error {
	ctx, cancel := context.WithTimeout(cc.signals, client.RequestTimeout)
	defer cancel()
	details, err := cc.adm.ListTopicsWithInternal(ctx, topic)
	if err != nil {
		return nil
	}
	minISR, _ := strconv.Atoi(configValues(topicConfig(ctx, cc, topic))["min.insync.replicas"])
	var causes, elsewhere []string
	wanted := kadm.TopicsSet{topic: nil}
	for _, p := range details[topic].Partitions.Sorted() {
		if partition != anyPartition && partition != p.Partition {
			continue
		}
		wanted.Add(topic, p.Partition)
		switch {
		case p.Leader < 0:
			causes = append(causes, fmt.Sprintf("%s/%d has no leader", topic, p.Partition))
		case len(p.ISR) < min(minISR, len(p.Replicas)):
			causes = append(causes, fmt.Sprintf("%s/%d has %s and min.insync.replicas is %d",
				topic, p.Partition, count(len(p.ISR), "in-sync replica"), minISR))
		}
	}
	for _, d := range cc.logDirs(ctx, wanted) {
		full := fmt.Sprintf("the disk of %s of broker %d is full", d.Dir, d.Broker)
		switch {
		case d.Err != nil && len(causes) > 0:
			causes = append(causes, fmt.Sprintf("%s of broker %d is offline", d.Dir, d.Broker))
		case isFull(d) && len(d.Topics) > 0:
			causes = append(causes, full)
		case isFull(d): // it may hold the metadata log, which creating a topic or a producer ID writes to
			elsewhere = append(elsewhere, full)
		}
	}
	if len(causes) == 0 {
		causes = elsewhere
	}
	if len(causes) == 0 {
		return nil
	}
	return client.Failf(client.ExitFailed, "topic %s has accepted no record for %s: %s", topic, cc.conn.Timeout, strings.Join(causes, ", "))
}

// notValid words the error INVALID_RECORD as what the topic demands of a record, if it demands anything.
func (cc *clusterClient) notValid(topic string, err error) error {
	config := configValues(topicConfig(cc.signals, cc, topic))
	var needs []string
	switch policy, known := config["cleanup.policy"]; {
	case !known:
		needs = append(needs, "each record needs a key if the topic is compacted, and a schema if the topic validates schemas")
	case strings.Contains(policy, "compact"):
		needs = append(needs, "each record needs a key, because the topic is compacted")
	}
	for _, part := range []struct{ name, flag string }{{"key", "--key-schema"}, {"value", "--schema"}} {
		if strings.EqualFold(config["confluent."+part.name+".schema.validation"], "true") {
			needs = append(needs, fmt.Sprintf("each %s needs a schema of its subject (%s)", part.name, part.flag))
		}
	}
	if len(needs) == 0 {
		return err
	}
	return client.TopicError(topic, kerr.InvalidRecord, strings.Join(needs, ", and "))
}

// noteExpired warns if the topic's retention would delete a record with this timestamp immediately.
func noteExpired(s *session, topic string, timestamp time.Time) {
	age := time.Since(timestamp)
	if age < minCheckedAge {
		return
	}
	entries := topicConfig(s.signals, s.cluster, topic)
	config := configValues(entries)
	retention, err := strconv.ParseInt(config["retention.ms"], 10, 64)
	if err == nil && !slices.ContainsFunc(entries, isUnsetRetention) && retention >= 0 && age.Milliseconds() > retention &&
		strings.Contains(config["cleanup.policy"], "delete") && config["message.timestamp.type"] == "CreateTime" {
		s.out.note("a record has the timestamp %s, which is older than retention.ms of topic %s: it may be deleted at once",
			timestamp.UTC().Format(time.RFC3339), topic)
	}
}

// topicConfig returns the settings of a topic. There are none on failure: a producer may lack
// permission to read them.
func topicConfig(ctx context.Context, cc *clusterClient, topic string) []configEntry {
	ctx, cancel := cc.optional(ctx)
	defer cancel()
	entries, _ := cc.describeConfig(ctx, resource{kmsg.ConfigResourceTypeTopic, topic})
	return entries
}

// maxMessageBytes returns the limit that a topic has, or would have if it were created now. It returns 0 if that is unknown.
// recompresses means that the limit applies to what the broker makes of a batch.
func (cc *clusterClient) maxMessageBytes(topic string) (limit int, recompresses bool) {
	ctx, cancel := cc.optional(cc.signals)
	defer cancel()
	entries, err := cc.describeConfig(ctx, resource{kmsg.ConfigResourceTypeTopic, topic})
	config := configValues(entries)
	if client.ExitCode(err) == client.ExitNotFound {
		config, _ = cc.createTopic(ctx, ManifestTopic{Name: topic, Partitions: 1}, nil, true)
	}
	limit, _ = strconv.Atoi(config["max.message.bytes"])
	return limit, !slices.Contains([]string{"", "producer", "uncompressed"}, config["compression.type"])
}
