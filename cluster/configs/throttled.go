package configs

import (
	"slices"
	"strconv"
	"strings"
)

const (
	keyLeadersThrottled   = "leader.replication.throttled.replicas"
	keyFollowersThrottled = "follower.replication.throttled.replicas"
)

// Replicas lists replicas of a topic as partition:broker. "*" means all replicas.
type Replicas []string

// Has reports whether r includes the replica of a partition on a broker.
func (r Replicas) Has(partition, broker int32) bool {
	return slices.ContainsFunc(r, func(item string) bool {
		p, b, _ := strings.Cut(item, ":")
		return item == "*" || isNumber(p, partition) && isNumber(b, broker)
	})
}

func isNumber(text string, n int32) bool {
	parsed, err := strconv.ParseInt(text, 10, 32)
	return err == nil && int32(parsed) == n
}
