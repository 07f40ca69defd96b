package operations

import "path"

// ProtectedKey is the cluster-wide setting with the patterns of protected topics. A DescribeConfigs request that names it for
// a topic gets the pattern that protects this topic, if any. A preview needs that, because a deletion has no dry run.
const ProtectedKey = "topic.policy.protected"

// MinFactorKey is the cluster-wide setting with the lowest replication factor. A reassignment has no dry run either.
const MinFactorKey = "topic.policy.min.replication.factor"

// MatchesTopic reports whether an item of a setting with topic patterns covers a topic. Only * is a wildcard.
func MatchesTopic(pattern, topic string) bool {
	matches, _ := path.Match(pattern, topic) // the settings accept no other special character
	return matches
}

// FirstMatch returns the first pattern that covers a topic, or "".
func FirstMatch(patterns []string, topic string) string {
	for _, pattern := range patterns {
		if MatchesTopic(pattern, topic) {
			return pattern
		}
	}
	return ""
}
