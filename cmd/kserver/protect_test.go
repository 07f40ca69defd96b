package main

import (
	"testing"
)

func TestPolicyRefusesADecommissionBeforeAnyChange(t *testing.T) {
	t.Parallel()
	c := startPolicyCluster(t)
	c.run(exitOK, words("topic create orders __transaction_state -p 1 -r 3")...)
	c.run(exitOK, words("config set broker default topic.policy.min.replication.factor=3")...)
	for _, line := range []string{
		"cluster decommission 3 --fewer-replicas --force", "cluster drain 3 --fewer-replicas",
		"partition reassign orders __transaction_state --to 1,2 --force", "topic alter orders __transaction_state --replicas 2",
	} {
		c.contains(exitFailed, line+" --dry-run", "topic.policy.min.replication.factor=3")
		c.contains(exitFailed, line, "topic.policy.min.replication.factor=3", "nothing was changed")
	}
	c.contains(exitOK, "topic describe __transaction_state", "replicas 3")
}
