package cli

import (
	"context"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/protocol/operations"
)

// This file foresees the refusals of the topic policy for the requests that have no dry run. If the user may not read the
// policy, the checks pass, and the cluster refuses the change itself.

// protectedBy returns the pattern that is known to protect a topic, or "".
func (cc *clusterClient) protectedBy(ctx context.Context, topic string) string {
	entries, _ := cc.describeConfig(ctx, resource{kmsg.ConfigResourceTypeTopic, topic}, operations.ProtectedKey)
	return configValues(entries)[operations.ProtectedKey]
}

// checkUnprotected returns an error if the topic policy is known to protect a topic.
func checkUnprotected(ctx context.Context, cc *clusterClient, topic string) error {
	if pattern := cc.protectedBy(ctx, topic); pattern != "" {
		return client.TopicError(topic, kerr.PolicyViolation,
			fmt.Sprintf("it matches %s in %s, so its records cannot be deleted", pattern, operations.ProtectedKey))
	}
	return nil
}

// checkMinFactor returns an error if a move is known to leave a partition with fewer replicas than the policy allows.
// A run needs it as much as a dry run: the controller judges each partition alone, and would shrink the internal topics.
func checkMinFactor(ctx context.Context, cc *clusterClient, l *layout, moves []move) error {
	entries, _ := cc.describeConfig(ctx, allBrokers, operations.MinFactorKey)
	least, _ := strconv.Atoi(configValues(entries)[operations.MinFactorKey])
	for _, m := range moves {
		if len(m.to) < min(least, len(l.target(l.detail(m.topicPartition)))) && !isSystemTopic(l.topics[m.topic]) {
			return client.TopicError(m.topic, kerr.PolicyViolation,
				fmt.Sprintf("the replication factor %d is below %s=%d; nothing was changed", len(m.to), operations.MinFactorKey, least))
		}
	}
	return nil
}
