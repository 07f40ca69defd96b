package operations

// ProtectedKey is the cluster-wide setting with the patterns of protected topics. A DescribeConfigs request that names it for
// a topic gets the pattern that protects this topic, if any. A preview needs that, because a deletion has no dry run.
const ProtectedKey = "topic.policy.protected"

// MinFactorKey is the cluster-wide setting with the lowest replication factor. A reassignment has no dry run either.
const MinFactorKey = "topic.policy.min.replication.factor"
