//go:build e2e

package main

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/client"
	"kserver/client/cli"
)

func TestProtectAddsToWhatOthersProtect(t *testing.T) {
	t.Parallel()
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t)}}
	u.run(exitOK, words("topic create orders ledger-a ledger-b")...)
	u.contains(exitOK, "topic protect orders --dry-run", "none -> orders")
	u.run(exitOK, words("topic delete orders --dry-run")...)
	u.run(exitOK, words("topic protect orders")...)
	u.run(exitOK, words("topic protect ledger-* ledger-a orders")...)
	u.prints("orders,ledger-*,ledger-a\n", words("config get broker default topic.policy.protected")...)
	u.run(exitFailed, words("topic delete orders")...)
	u.contains(exitOK, "topic describe ledger-b", "protected by ledger-*")
	u.contains(exitOK, "topic describe orders -o json", `"protected_by": "orders"`)
	u.contains(exitUsage, "topic protect a,b", "one pattern")

	for _, line := range []string{"set broker default topic.policy.protected=ledger-a", "unset broker default topic.policy.protected"} {
		u.contains(exitOK, "config "+line+" --dry-run", "lose their protection: ledger-", "orders")
	}
	u.contains(client.ExitNotFound, "topic unprotect ledger-b", "ledger-* protects it")
	u.contains(exitOK, "topic unprotect ledger-a", "ledger-* still protects ledger-a")
	u.contains(exitOK, "topic unprotect ledger-*", "lose their protection: ledger-a, ledger-b.")
	u.run(exitOK, words("topic delete ledger-b")...)
	u.contains(exitOK, "config set broker default topic.policy.protected=ledger-a", "lose their protection: orders.")

	u.run(exitOK, "config", "set", "broker", "default", "topic.policy.protected=ledger-a, orders")
	u.run(exitOK, words("topic unprotect orders")...)
	u.run(exitOK, words("topic delete orders")...)
}

func TestProtectionSaysWhatAPatternMatches(t *testing.T) {
	t.Parallel()
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t)}}
	u.run(exitOK, words("topic create orders orders.eu")...)
	for _, line := range []string{"topic protect orders.* --dry-run", "config set broker default topic.policy.protected=orders.*"} {
		u.contains(exitOK, line, "orders.* matches orders.eu.", "orders.* does not match orders:")
	}
	u.contains(exitOK, "topic protect odrers", "odrers matches no topic")
	u.run(exitOK, words("topic delete orders")...)
}

func TestProtectedTopicKeepsItsBackup(t *testing.T) {
	t.Parallel()
	u := newBucketUser(t)
	u.startOne("--override", "log.remote.storage.enable=false")
	for _, line := range []string{
		"config set broker default log.retention.ms=-1", "topic create tiered -c remote.storage.enable=true -c cleanup.policy=delete",
		"topic create free -c remote.storage.enable=true -c cleanup.policy=delete", "topic create table -c cleanup.policy=compact",
		"config set broker default log.cleanup.policy=compact", "topic create heir",
		"config set broker default topic.policy.protected=tiered,table,heir",
	} {
		u.run(exitOK, words(line)...)
	}
	for _, change := range []string{
		"set topic tiered remote.log.copy.disable=true", "set topic table cleanup.policy=delete", "set topic table cleanup.policy=",
		"set topic table cleanup.policy=delete remote.storage.enable=true remote.log.copy.disable=true",
		"unset broker default log.cleanup.policy", "set broker 1 log.cleanup.policy=delete",
	} {
		u.contains(exitFailed, "config "+change+" --dry-run", "topic.policy.protected", "lose its backup")
	}
	u.run(exitFailed, words("config set topic tiered remote.log.copy.disable=true")...)
	u.run(exitFailed, words("config set topic tiered remote.storage.enable=false remote.log.delete.on.disable=true")...)
	u.run(exitOK, words("config set topic free remote.log.copy.disable=true")...)
	u.run(exitOK, words("config set topic table cleanup.policy=delete remote.storage.enable=true")...)

	tiersAll := newBucketUser(t)
	tiersAll.startOne("--override", "log.remote.storage.enable=true")
	tiersAll.run(exitOK, words("topic create table -c cleanup.policy=compact")...)
	tiersAll.run(exitOK, words("topic protect table")...)
	tiersAll.contains(exitFailed, "config set topic table remote.log.copy.disable=true cleanup.policy=delete retention.ms=-1", "lose its backup")

	byDefault := newBucketUser(t)
	byDefault.startOne()
	byDefault.run(exitOK, words("topic create table -c cleanup.policy=compact")...)
	byDefault.run(exitOK, words("topic protect table")...)
	byDefault.run(exitOK, words("config set topic table cleanup.policy=delete retention.ms=-1")...)
	byDefault.contains(exitFailed, "config set topic table remote.storage.enable=false", "lose its backup")
	byDefault.contains(exitFailed, "config set topic table cleanup.policy=compact", "less retention")

	withoutStore := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t)}}
	withoutStore.run(exitOK, words("topic create table -c cleanup.policy=compact")...)
	withoutStore.run(exitOK, words("config set broker default topic.policy.protected=table")...)
	withoutStore.run(exitOK, words("config set topic table cleanup.policy=")...)
}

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

func TestPolicyYieldsWhileMinISRBlocksWrites(t *testing.T) {
	t.Parallel()
	c := startPolicyCluster(t)
	const lower = "config set broker default min.insync.replicas=1"
	for _, line := range []string{
		"config set broker default min.insync.replicas=2", "topic create orders -p 1 -r 3",
		"topic create own -p 1 -r 3 -c min.insync.replicas=2", "topic create single -p 1 -r 1", "partition reassign single --to 1",
		"config set broker default topic.policy.allowed.configs=min.insync.replicas:2..,retention.ms:3600000..",
	} {
		c.run(exitOK, words(line)...)
	}
	c.contains(exitFailed, lower, "topic.policy.allowed.configs")
	c.contains(exitFailed, "config set topic own min.insync.replicas=1", "topic.policy.allowed.configs")
	c.kill(2)
	c.run(exitOK, words("config set topic own min.insync.replicas=3")...) // its owner causes the block, and 2 would end it
	c.eventually("an ISR shrinks", func(m kadm.Metadata) bool { return len(m.Topics["own"].Partitions[0].ISR) == 2 })
	c.contains(exitFailed, "config set topic own min.insync.replicas=1", "topic.policy.allowed.configs")
	c.run(exitOK, words("config set topic own min.insync.replicas=2")...)
	c.kill(3)
	c.eventually("the ISRs shrink", func(m kadm.Metadata) bool {
		return len(m.Topics["orders"].Partitions[0].ISR) == 1 && len(m.Topics["own"].Partitions[0].ISR) == 1
	})
	c.contains(exitFailed, lower+" log.retention.ms=7", "retention.ms=7")
	c.contains(exitFailed, "config set topic single min.insync.replicas=1", "topic.policy.allowed.configs")
	c.run(exitOK, words(lower)...)
	c.run(exitOK, words("config set topic own min.insync.replicas=1")...)
	for topic := range strings.FieldsSeq("orders own") {
		c.run(exitOK, "produce", topic, "-v", "a")
	}
	c.run(exitOK, words("config set broker default min.insync.replicas=2")...)
}
