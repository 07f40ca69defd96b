package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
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

// startTopicsPatience is how long a node waits for enough brokers to hold the replicas of its topics.
const startTopicsPatience = 30 * time.Second

// startTopics are the topics to create at startup. A failure stops the node if the topic is from the file. For one from
// the variable it is only logged, because earlier releases started with any value.
type startTopics struct {
	file, variable []cli.ManifestTopic
	maxReplicas    int16
}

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
		if topic, err := parseCreateTopic(strings.TrimSpace(entry)); err != nil {
			logger.Error("cannot create a topic of "+envCreateTopics, "err", err)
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
	if fields[3] != "" {
		t.Config = map[string]string{"cleanup.policy": fields[3]}
	}
	return t, nil
}

// create creates the topics that do not exist. It gives up without an error when the node is asked to stop.
func (t startTopics) create(asked context.Context, broker *cluster.Broker, logger *slog.Logger) error {
	deadline := time.Now().Add(startTopicsPatience)
	create := func(topic cli.ManifestTopic) error {
		partitions, replicas := cmp.Or(topic.Partitions, -1), cmp.Or(min(topic.Replicas, t.maxReplicas), -1)
		for {
			err := broker.CreateTopic(asked, topic.Name, partitions, replicas, topic.Config)
			if err == nil || asked.Err() != nil {
				return nil
			}
			refusal, ok := errors.AsType[*protocol.Error](err)
			if !ok || refusal.Code != protocol.InvalidReplicationFactor || time.Now().After(deadline) {
				return fmt.Errorf("%s: topic %s: %w", topic.Where, topic.Name, err)
			}
			pause(asked, time.Second)
		}
	}
	for _, topic := range t.file {
		if err := create(topic); err != nil {
			return err
		}
	}
	for _, topic := range t.variable {
		if err := create(topic); err != nil {
			logger.Error("cannot create a topic of "+envCreateTopics, "err", err)
		}
	}
	return nil
}
