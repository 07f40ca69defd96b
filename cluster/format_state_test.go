//go:build e2e

package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// This file has the part of TestEarlierFormats about transactions, share groups, users and ACLs.

const (
	ledgerTopic = "ledger" // written in transactions
	jobsTopic   = "jobs"   // read by the share group "workers"
)

var (
	formatAuthorizer = []string{
		"authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users", "User:ANONYMOUS",
	}
	formatListeners = []string{
		"listeners", "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms", "SCRAM-SHA-512",
	}
	// unfinishedJobs are the offsets of jobsTopic that the share group has neither accepted nor rejected.
	unfinishedJobs = []int64{4, 7, 8, 9}
)

// fillFormatState stores users, ACLs, a share group with gaps between its acknowledgements, and
// transactions: committed, aborted and open.
func fillFormatState(t *testing.T, address string) {
	t.Helper()
	ctx := testContext(t)
	cl := clientOf(t, address, kgo.DefaultProduceTopic(jobsTopic))
	admin := kadm.NewClient(cl)
	forever := map[string]*string{"retention.ms": kadm.StringPtr("-1")}
	createTopic(t, cl, ledgerTopic, 1, forever)
	createTopic(t, cl, jobsTopic, 1, forever)

	alice := kadm.UpsertSCRAM{User: "alice", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: "a"}
	if r, err := admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{alice}); err != nil || r.Error() != nil {
		t.Fatal(err, r.Error())
	}
	for _, acl := range []*kadm.ACLBuilder{
		kadm.NewACLs().Allow("User:alice").Topics("orders-").ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpRead),
		kadm.NewACLs().Deny("User:alice").Topics("orders-1").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpAll),
	} {
		if r, err := admin.CreateACLs(ctx, acl); err != nil || r[0].Err != nil {
			t.Fatal(err, r)
		}
	}

	alter := kmsg.NewPtrIncrementalAlterConfigsRequest()
	alter.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "workers",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: kadm.StringPtr("earliest")}},
	}}
	if r, err := alter.RequestWith(ctx, cl); err != nil || r.Resources[0].ErrorCode != 0 {
		t.Fatal(err, r)
	}
	const jobs = 10
	for range jobs {
		if err := cl.ProduceSync(ctx, kgo.StringRecord("job")).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	worker := clientOf(t, address, kgo.ShareGroup("workers"), kgo.ConsumeTopics(jobsTopic))
	records := worker.PollFetches(ctx).Records()
	if len(records) != jobs {
		t.Fatalf("the worker got %d records of %d", len(records), jobs)
	}
	for _, r := range records {
		switch {
		case r.Offset == 6:
			worker.MarkAcks(kgo.AckReject, r)
		case !slices.Contains(unfinishedJobs, r.Offset):
			worker.MarkAcks(kgo.AckAccept, r)
		}
	}
	if err := worker.FlushAcks(ctx); err != nil {
		t.Fatal(err)
	}

	finished := clientOf(t, address, kgo.TransactionalID("finished"))
	transact(t, finished, ledgerTopic, kgo.TryCommit, "committed 1", "committed 2")
	transact(t, finished, ledgerTopic, kgo.TryAbort, "aborted")
	transact(t, finished, ledgerTopic, kgo.TryCommit, "committed 3")
	open := clientOf(t, address, kgo.TransactionalID("open"), kgo.TransactionTimeout(time.Minute))
	if err := open.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := open.ProduceSync(ctx, &kgo.Record{Topic: ledgerTopic, Value: []byte("open")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// stateLines describes the state that fillFormatState stored, except what changes with time:
// transactional ids expire, and the open transaction times out.
func stateLines(t *testing.T, address string) (lines []string) {
	t.Helper()
	ctx := testContext(t)
	admin := kadm.NewClient(clientOf(t, address))
	users, err := admin.DescribeUserSCRAMs(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for _, u := range users {
		lines = append(lines, fmt.Sprintf("user %s: %v", u.User, u.CredInfos))
	}
	all := kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).Allow().AllowHosts().Deny().DenyHosts().Operations()
	acls, err := admin.DescribeACLs(ctx, all)
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range acls[0].Described {
		lines = append(lines, fmt.Sprintf("ACL %s %s from %s: %s on %s %s %s", a.Permission, a.Principal, a.Host, a.Operation, a.Pattern, a.Type, a.Name))
	}
	waitFor(t, "the offsets of the share group", func() bool {
		groups, err := admin.DescribeShareGroupOffsets(ctx, "workers")
		at, found := groups["workers"].Offsets.Lookup(jobsTopic, 0)
		if found = found && err == nil && at.Err == nil; found {
			lines = append(lines, fmt.Sprintf("share group at %d, lag %d", at.StartOffset, at.Lag))
		}
		return found
	})
	lines = append(lines, recordLines(t, address, []string{ledgerTopic}, kgo.ReadCommitted(), 3)...)
	return append(lines, recordLines(t, address, []string{ledgerTopic}, kgo.ReadUncommitted(), 5)...)
}

// checkFormatAccess authenticates with the stored password and checks that the stored ACLs apply.
func checkFormatAccess(t *testing.T, b *Broker) {
	t.Helper()
	_, address, _ := strings.Cut(b.Listening()[1], "://")
	alice := clientOf(t, address, kgo.SASL(scram.Auth{User: "alice", Pass: "a"}.AsSha512Mechanism()))
	req := kmsg.NewPtrMetadataRequest()
	want := map[string]error{"orders-0": nil, "orders-1": kerr.TopicAuthorizationFailed, ledgerTopic: kerr.TopicAuthorizationFailed}
	for name := range want {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := req.RequestWith(testContext(t), alice)
	if err != nil || len(resp.Topics) != len(want) {
		t.Fatal(err, resp)
	}
	for _, topic := range resp.Topics {
		if err := kerr.ErrorForCode(topic.ErrorCode); !errors.Is(err, want[*topic.Topic]) {
			t.Errorf("alice describes %s: %v, want %v", *topic.Topic, err, want[*topic.Topic])
		}
	}
}

// continueFormatClients checks that the open transaction ends as aborted, and that the share group
// gets exactly the records that it had not finished.
func continueFormatClients(t *testing.T, b *Broker) {
	t.Helper()
	transact(t, client(t, b, kgo.TransactionalID("open")), ledgerTopic, kgo.TryCommit, "committed 4")
	want := []string{"committed 1", "committed 2", "committed 3", "committed 4"}
	if got := committedValues(t, b, ledgerTopic, len(want)); !slices.Equal(got, want) {
		t.Errorf("committed: %q, want %q", got, want)
	}
	worker := client(t, b, kgo.ShareGroup("workers"), kgo.ConsumeTopics(jobsTopic))
	defer worker.Close()
	var got []int64
	for ctx := testContext(t); len(got) < len(unfinishedJobs) && ctx.Err() == nil; {
		worker.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, r.Offset) })
	}
	if slices.Sort(got); !slices.Equal(got, unfinishedJobs) {
		t.Errorf("the share group gets the offsets %v, want %v", got, unfinishedJobs)
	}
}
