//go:build e2e

package main

import (
	"strings"
	"testing"
	"time"

	"kserver/client/cli"
	"kserver/cluster/configs"
	"kserver/protocol/recordbatch"
)

func TestAbortHanging(t *testing.T) {
	t.Parallel()
	address := startBroker(t,
		configs.FlagSetting("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		configs.FlagSetting("allow.everyone.if.no.acl.found", "true"),
		configs.FlagSetting("transaction.state.log.num.partitions", "3"),
		configs.FlagSetting("transaction.partition.verification.enable", "false"),
		configs.FlagSetting("transaction.abort.timed.out.transaction.cleanup.interval.ms", "3600000"))
	u := user{t, []string{cli.EnvBootstrap + "=" + address}}
	u.run(exitOK, words("topic create orders")...)
	u.prints("[]\n", words("transaction abort-hanging -o json")...)

	build := recordbatch.NewBuilder(recordbatch.BuilderConfig{Producer: &recordbatch.Producer{ID: 4242}, Transactional: true})
	build.Append(time.Now().UnixMilli(), nil, []byte("hangs"))
	batch, err := build.Build()
	if err != nil {
		t.Fatal(err)
	}
	produceBatch(t, address, "orders", new("forgotten"), batch)
	u.run(exitOK, words("produce orders --value blocked")...)
	transact(t, address, "billing-1", "open")

	// An open transaction whose id is hidden would look like a hanging one.
	for _, ids := range []string{"billing-1", "billing --prefixed", "*"} {
		u.run(exitOK, words("acl add --user ann describe --transactional-id "+ids)...)
		u.fails(exitFailed, "ACLs may hide", words("transaction abort-hanging orders")...)
		u.run(exitOK, words("acl remove --user ann")...)
	}
	// The caller sees only some prefixes, and among them those that a fixed probe might have.
	u.run(exitOK, words("acl add --user ann describe --transactional-id *")...)
	for _, prefix := range []string{"kserver-", "-", "0"} {
		u.run(exitOK, words("acl add --user ANONYMOUS describe --prefixed --transactional-id="+prefix)...)
	}
	u.fails(exitFailed, "ACLs may hide", words("transaction abort-hanging orders")...)
	u.run(exitOK, words("acl add --user ANONYMOUS describe write --transactional-id *")...)
	if plan, _ := u.run(exitOK, words("transaction abort-hanging --dry-run")...); strings.Count(plan, "could be aborted") != 1 {
		t.Errorf("want one hanging transaction:\n%s", plan)
	}
	u.prints("", words("consume orders -e")...)
	u.prints("transaction of producer 4242 in orders/0 aborted\n  records from offset 0  open -> aborted\n", "transaction", "abort-hanging")
	u.prints("blocked\n", words("consume orders -e")...)
	u.prints("[]\n", words("transaction abort-hanging -o json")...)
	u.run(exitOK, words("transaction abort billing-1")...) // it is still open
}
