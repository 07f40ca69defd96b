package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"kserver/client/cli"
	"kserver/cluster"
	"kserver/internal/clock"
	"kserver/protocol"
)

// The variables with which other images create topics.
const (
	envCreateTopics   = "KAFKA_CREATE_TOPICS"
	envTopicSeparator = "KAFKA_CREATE_TOPICS_SEPARATOR"
)

const topicsFileUsage = "at startup, create the missing topics of this YAML `file` (see kserver apply --help); " +
	envCreateTopics + "=name:partitions:replicas,... in the environment also creates topics (" + envTopicSeparator + " replaces the comma)"

const (
	// startTopicsPatience is how long a serving node keeps trying, as while too few brokers have started for the replicas.
	startTopicsPatience = 5 * time.Minute
	// startTopicTimeout limits one attempt.
	startTopicTimeout = 5 * time.Second
)

// startTopics are the topics to create at startup.
type startTopics struct {
	file, variable []cli.ManifestTopic
	maxReplicas    int16
}

// readStartTopics reads the topics of the file and of the environment.
func readStartTopics(file string, environ []string, logger *slog.Logger) (t startTopics, err error) {
	var list, separator string
	for _, variable := range environ {
		switch name, value, _ := strings.Cut(variable, "="); name {
		case envCreateTopics:
			list = value
		case envTopicSeparator:
			separator = value
		}
	}
	for entry := range strings.SplitSeq(list, cmp.Or(separator, ",")) {
		topic, err := parseCreateTopic(strings.TrimSpace(entry))
		if err != nil {
			return t, fmt.Errorf("%s: %w", envCreateTopics, err)
		}
		if topic.Name != "" {
			t.variable = append(t.variable, topic)
		}
	}
	if file == "" {
		return t, nil
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return t, fmt.Errorf("--topics-file: %w", err)
	}
	m, err := cli.ParseManifest(file, text)
	if err != nil {
		return t, err
	}
	if len(m.Users)+len(m.ACLs)+len(m.Quotas) > 0 {
		logger.Warn("only topics are created at startup; kserver apply sets the users, ACLs and quotas of the file", "file", file)
	}
	for _, skipped := range m.Skipped {
		logger.Warn("a document of the topics file is not applied", "reason", skipped)
	}
	for _, topic := range m.Topics {
		var dropped []string
		if topic.Config, dropped = topic.Settings(nil); len(dropped) > 0 {
			logger.Warn("settings that Kafka 4 does not have are left out", "topic", topic.Name, "keys", dropped)
		}
		t.file = append(t.file, topic)
	}
	return t, nil
}

// parseCreateTopic parses NAME[:PARTITIONS[:REPLICAS[:CLEANUP.POLICY]]].
func parseCreateTopic(entry string) (cli.ManifestTopic, error) {
	fields := append(strings.SplitN(entry, ":", 4), "", "", "")
	partitions, err1 := strconv.ParseUint(cmp.Or(fields[1], "0"), 10, 31)
	replicas, err2 := strconv.ParseUint(cmp.Or(fields[2], "0"), 10, 15)
	t := cli.ManifestTopic{Name: fields[0], Partitions: int32(partitions), Replicas: int16(replicas), Where: envCreateTopics}
	if err1 != nil || err2 != nil || t.Name == "" && entry != "" {
		return t, fmt.Errorf("%q: give name:partitions:replicas, and optionally :cleanup.policy", entry)
	}
	if err := t.Check(); err != nil && entry != "" {
		return t, err
	}
	if fields[3] != "" {
		t.Config = map[string]string{"cleanup.policy": fields[3]}
	}
	return t, nil
}

// create tries once to create the topics that do not exist, and returns those that may succeed later. It must not wait: the
// broker already leads partitions. Only a cluster without topics fails to start for a topic of the file.
func (t startTopics) create(asked context.Context, broker *cluster.Broker, logger *slog.Logger) (later []cli.ManifestTopic, _ error) {
	all := slices.Concat(t.file, t.variable)
	for _, topic := range slices.Backward(all) { // the first of a name counts
		broker.DeclareTopic(topic.Name, cmp.Or(topic.Partitions, -1), cmp.Or(min(topic.Replicas, t.maxReplicas), -1), topic.Config)
	}
	isNew := !broker.HasTopics()
	for i, topic := range all {
		switch err := ensureTopic(asked, broker, topic); {
		case err == nil || asked.Err() != nil:
		case errors.Is(err, errNoController):
			return append(later, all[i:]...), nil
		case errors.Is(err, errTooFewBrokers):
			later = append(later, topic)
		case isNew && i < len(t.file):
			return nil, err
		default:
			logger.Error(cannotCreate, "err", err)
		}
	}
	return later, nil
}

const cannotCreate = "cannot create a topic of the startup"

var errNoController, errTooFewBrokers = errors.New("the controller does not respond"), errors.New("too few brokers have started")

func ensureTopic(ctx context.Context, broker *cluster.Broker, topic cli.ManifestTopic) error {
	ctx, cancel := context.WithTimeout(ctx, startTopicTimeout)
	defer cancel()
	err := broker.EnsureTopic(ctx, topic.Name)
	switch refusal, ok := errors.AsType[*protocol.Error](err); {
	case err == nil:
		return nil
	case !ok || refusal.Code == protocol.RequestTimedOut || refusal.Code == protocol.NotController:
		err = errNoController
	case refusal.Code == protocol.InvalidReplicationFactor:
		err = errTooFewBrokers
	}
	return fmt.Errorf("%s: topic %s: %w", topic.Where, topic.Name, err)
}

// retryTopics keeps trying while the broker serves. It forgets a topic as soon as that exists, so that a deletion lasts.
func retryTopics(ctx context.Context, topics []cli.ManifestTopic, broker *cluster.Broker, logger *slog.Logger) {
	const look, looksPerAttempt = 100 * time.Millisecond, 50
	for looks := 1; len(topics) > 0; looks++ {
		if clock.Wait(ctx, look) != nil {
			return
		}
		topics = slices.DeleteFunc(topics, func(topic cli.ManifestTopic) bool {
			if exists := broker.HasTopic(topic.Name); exists || looks%looksPerAttempt != 0 {
				return exists
			}
			err := ensureTopic(ctx, broker, topic)
			again := (errors.Is(err, errNoController) || errors.Is(err, errTooFewBrokers)) && time.Duration(looks)*look < startTopicsPatience
			if err != nil && !again {
				logger.Error(cannotCreate, "err", err)
			}
			return !again
		})
	}
}
