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
	"kserver/protocol"
)

// The variables with which other images create topics.
const (
	envCreateTopics   = "KAFKA_CREATE_TOPICS"
	envTopicSeparator = "KAFKA_CREATE_TOPICS_SEPARATOR"
)

const topicsFileUsage = "at startup, create the missing topics of this YAML `file` (see kserver apply --help); " +
	envCreateTopics + "=name:partitions:replicas,... in the environment also creates topics (" + envTopicSeparator + " replaces the comma)"

// startTopicsPatience is about how long a serving node keeps trying, as while too few brokers have started for the replicas.
const startTopicsPatience = 5 * time.Minute

// startTopics are the topics to create at startup.
type startTopics struct {
	file, variable []cli.ManifestTopic
	maxReplicas    int16
}

// readStartTopics passes the errors in the variable to invalid, because earlier releases started with any value.
func readStartTopics(file string, environ []string, logger *slog.Logger, invalid func(error)) (t startTopics, err error) {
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
		if topic, err := parseCreateTopic(strings.TrimSpace(entry)); err != nil {
			invalid(fmt.Errorf("%s: %w", envCreateTopics, err))
		} else if topic.Name != "" {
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
	if len(m.ACLs)+len(m.Quotas) > 0 {
		logger.Warn("only topics are created at startup; kserver apply sets the ACLs and quotas of the file", "file", file)
	}
	t.file = m.Topics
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
func (t startTopics) create(asked context.Context, broker *cluster.Broker, logger *slog.Logger) (later startTopics, _ error) {
	later.maxReplicas = t.maxReplicas
	isNew, timedOut := !broker.HasTopics(), false
	for i, topic := range slices.Concat(t.file, t.variable) {
		var code protocol.ErrorCode
		var err error
		if !timedOut {
			err = broker.CreateTopic(asked, topic.Name, cmp.Or(topic.Partitions, -1), cmp.Or(min(topic.Replicas, t.maxReplicas), -1), topic.Config)
		}
		if refusal, ok := errors.AsType[*protocol.Error](err); ok {
			code = refusal.Code
		}
		switch timedOut = timedOut || code == protocol.RequestTimedOut || code == protocol.NotController; {
		case timedOut || code == protocol.InvalidReplicationFactor:
			later.variable = append(later.variable, topic)
		case err == nil || asked.Err() != nil:
		case isNew && i < len(t.file):
			return later, fmt.Errorf("%s: topic %s: %w", topic.Where, topic.Name, err)
		default:
			logger.Error(cannotCreate, "from", topic.Where, "topic", topic.Name, "err", err)
		}
	}
	return later, nil
}

const cannotCreate = "cannot create a topic of the startup"

// retry repeats create while the broker serves, until ctx ends.
func (t startTopics) retry(ctx context.Context, broker *cluster.Broker, logger *slog.Logger) {
	for wait := time.Second; len(t.variable) > 0 && wait < startTopicsPatience; wait *= 2 {
		if pause(ctx, wait); ctx.Err() != nil {
			return
		}
		t, _ = t.create(ctx, broker, logger) // only the file's topics give an error
	}
	for _, topic := range t.variable {
		logger.Error(cannotCreate, "from", topic.Where, "topic", topic.Name, "err", "there are too few brokers, or no controller")
	}
}
