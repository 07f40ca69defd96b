//go:build e2e

package main

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"kserver/client/cli"
	"kserver/cluster/configs"
	"kserver/protocol"
)

// transactAsKafka3 writes a record to each topic in one transaction, and returns the request that would commit it.
// end is nil for a transaction that stays open.
func transactAsKafka3(t *testing.T, address, id string, end *kgo.TransactionEndTry, topics ...string) *kmsg.EndTxnRequest {
	t.Helper()
	cl, err := kgo.NewClient(
		kgo.SeedBrokers(address), kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute), kgo.MaxVersions(kversion.V3_4_0()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	commit := &kmsg.EndTxnRequest{TransactionalID: id, Commit: true}
	commit.ProducerID, commit.ProducerEpoch, err = cl.ProducerID(t.Context())
	err = errors.Join(err, cl.BeginTransaction())
	for _, topic := range topics {
		err = errors.Join(err, cl.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Key: []byte("k")}).FirstErr())
	}
	if end != nil {
		err = errors.Join(err, cl.EndTransaction(t.Context(), *end))
	}
	if err != nil {
		t.Fatal(err)
	}
	return commit
}

func expectEndTxn(t *testing.T, address string, req *kmsg.EndTxnRequest, want protocol.ErrorCode) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.MaxVersions(kversion.V3_4_0()))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	resp, err := req.RequestWith(t.Context(), cl)
	if err != nil {
		t.Fatal(err)
	}
	if got := protocol.ErrorCode(resp.ErrorCode); got != want {
		t.Errorf("the commit of %s in epoch %d gets %s, want %s", req.TransactionalID, req.ProducerEpoch, got, want)
	}
}

// unknownCommit is the response to a commit that a promotion has not carried.
const unknownCommit = protocol.InvalidProducerIDMapping

// linkTo starts a broker with the link prod.
func linkTo(t *testing.T, source, flags string) (u user, address string) {
	address = startBroker(t)
	u = user{t, []string{cli.EnvBootstrap + "=" + address}}
	u.run(exitOK, words("link create prod --source "+source+" "+flags)...)
	return u, address
}

func TestPromotionCarriesCompletedCommits(t *testing.T) {
	t.Parallel()
	source, from, _ := linkSource(t)
	source.run(exitOK, words("produce __amazon_msk_canary -v a")...) // no application's topic
	committed := transactAsKafka3(t, from, "committed", new(kgo.TryCommit), "orders", "users")
	aborted := transactAsKafka3(t, from, "aborted", new(kgo.TryAbort), "orders")
	u, to := linkTo(t, from, "--topics .*")
	u.awaitMirrored(3 + 3 + 3*2) // a transaction has a record and a marker in each topic

	if said, _ := u.run(exitOK, words("link promote prod --dry-run")...); strings.Contains(said, "completed transactions") {
		t.Error(said)
	}
	expectEndTxn(t, to, committed, unknownCommit)
	u.run(exitOK, words("link promote prod")...)
	expectEndTxn(t, to, committed, protocol.None)
	expectEndTxn(t, to, aborted, unknownCommit)
}

// A producer that stays at the source may begin another transaction in the same epoch, which has the same EndTxn request.
func TestPartialPromotionCarriesNoCommits(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		link, promote string
		offsets       int64
	}{
		"a mirror stays":        {link: "--topics .*", promote: "--topics orders", offsets: 5 + 3},
		"a topic has no mirror": {link: "--topics orders", offsets: 5},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, from, _ := linkSource(t)
			commit := transactAsKafka3(t, from, "job", new(kgo.TryCommit), "orders")
			u, to := linkTo(t, from, c.link)
			u.awaitMirrored(c.offsets)
			for _, flag := range []string{" --dry-run", ""} {
				u.contains(exitOK, "link promote prod "+c.promote+flag, "only a promotion of all the source's topics", "an idle checkpoint")
			}
			expectEndTxn(t, to, commit, unknownCommit)
		})
	}
}

// The job still runs, so the dry run is refused. Its source may have more topics than it shows.
func TestDryRunNamesCommitsInAdvance(t *testing.T) {
	t.Parallel()
	source := imitate(t, func(x exchange) {
		if resp, ok := x.resp.(*kmsg.MetadataResponse); ok && len(resp.Topics) > 0 && resp.Topics[0].ErrorCode != 0 {
			resp.Topics[0].ErrorCode = int16(protocol.TopicAuthorizationFailed)
		}
	})
	source.real.run(exitOK, words("topic create orders")...)
	transactAsKafka3(t, source.behind, "job-1", new(kgo.TryCommit), "orders")
	transactAsKafka3(t, source.behind, "job-2", nil, "orders")
	u, _ := linkTo(t, source.leader.String(), "--topics .*")
	u.awaitMirrored(3)
	u.contains(exitFailed, "link promote prod --dry-run", "a transaction is open", "the source may hide topics", "an idle checkpoint")
}

func TestRefusedPromotionCarriesNoCommits(t *testing.T) {
	t.Parallel()
	source, from, _ := linkSource(t)
	commit := transactAsKafka3(t, from, "job", new(kgo.TryCommit), "orders")
	source.prints("a\n", words("consume orders -n 1 --group trial")...)
	u, to := linkTo(t, from, "--topics .*")
	u.awaitOutput("1 group, as of", words("link status prod")...)
	u.prints("b\n", words("consume orders -n 1 --group trial")...)
	u.contains(exitFailed, "link promote prod", "group trial: it would skip records")
	u.run(exitOK, words("link failover prod")...)
	expectEndTxn(t, to, commit, unknownCommit)
}

// The source has more commits than are carried, and the order of their producer ids says nothing about their age.
func TestPromotionCarriesTheNewestOfEachSeries(t *testing.T) {
	t.Parallel()
	const tasks, checkpoints, workers = 16, 720, 1008
	states, newest := map[string]kmsg.DescribeTransactionsResponseTransactionState{}, map[int]string{}
	for task := range tasks {
		for age := range checkpoints {
			number := checkpoints - age
			if task == 0 { // it has begun again without its state
				number = (checkpoints + 3 - age) % checkpoints
			}
			id := fmt.Sprintf("sink-%d-%d", task, number)
			states[id] = kmsg.DescribeTransactionsResponseTransactionState{
				TransactionalID: id, State: "CompleteCommit", TimeoutMillis: 60_000, StartTimestamp: int64(checkpoints - age),
				ProducerID: int64(1000*task + (number+50*task)%checkpoints),
			}
			newest[task] = cmp.Or(newest[task], id)
		}
	}
	for age := range workers { // independent producers, whose only commits are the newest
		id := fmt.Sprintf("worker-%d", age)
		states[id] = kmsg.DescribeTransactionsResponseTransactionState{
			TransactionalID: id, State: "CompleteCommit", TimeoutMillis: 60_000, StartTimestamp: int64(checkpoints + workers - age),
		}
		newest[tasks] = id // the oldest of them
	}
	source := imitate(t, func(x exchange) {
		switch resp := x.resp.(type) {
		case *kmsg.ListTransactionsResponse:
			for id, s := range states {
				resp.TransactionStates = append(resp.TransactionStates,
					kmsg.ListTransactionsResponseTransactionState{TransactionalID: id, ProducerID: s.ProducerID, TransactionState: s.State})
			}
		case *kmsg.DescribeTransactionsResponse:
			for i, asked := range resp.TransactionStates {
				resp.TransactionStates[i] = states[asked.TransactionalID]
			}
		}
	})
	source.real.run(exitOK, words("produce orders -v a")...)
	u, to := linkTo(t, source.leader.String(), "--topics .*")
	u.awaitMirrored(1)
	for _, flag := range []string{" --dry-run", ""} {
		u.contains(exitOK, "link promote prod"+flag, "2528 of 12528 exceed the limit")
	}
	for _, id := range newest {
		expectEndTxn(t, to, &kmsg.EndTxnRequest{TransactionalID: id, ProducerID: states[id].ProducerID, Commit: true}, protocol.None)
	}
}

func TestCommitsThatAreNotCarriedAreNamed(t *testing.T) {
	t.Parallel()
	source, ann := adminAndAnn(t)
	u := linkTargetFor(ann)
	source.run(exitOK, words("produce orders -v a")...)
	for _, acl := range []string{"--group * describe", "--topic orders read describe_configs"} {
		source.run(exitOK, words("acl add --user ann "+acl)...)
	}
	u.run(exitOK, words("link create prod --source-config ann.properties --topics orders")...)
	u.awaitMirrored(1)
	u.contains(exitOK, "link promote prod --dry-run", "the source hides transactional ids", "an idle checkpoint")
	u.contains(exitOK, "link failover prod --dry-run", "a failover copies none", "an idle checkpoint")
}

// A source that allows everyone where it has no ACL hides just the names that have one.
func TestCommitsOfASourceThatAllowsEveryone(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		acls  []string
		named string
		want  protocol.ErrorCode
	}{
		"a topic is hidden":  {[]string{"app --topic pay all"}, "needs Describe on pay)", unknownCommit},
		"a prefix is hidden": {[]string{"app --topic pay --prefixed all", "ann --topic pay describe"}, "the prefix pay", unknownCommit},
		"ACLs are hidden":    {[]string{"app --cluster all"}, "Describe on the cluster", unknownCommit},
		"an id is hidden":    {[]string{"app --transactional-id guarded all"}, "needs Describe on guarded)", protocol.None},
		"no topic counts":    {acls: []string{"app --topic __amazon_msk_canary all", "app --topic orders.* all"}},
		"nothing is hidden": {acls: []string{
			"app --topic pay --prefixed all", "app --transactional-id guarded all", "app --cluster all",
			"ann --topic * describe read describe_configs", "ann --transactional-id * describe", "ann --cluster describe",
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, ann := adminAndAnn(t, configs.FlagSetting("allow.everyone.if.no.acl.found", "true"))
			u := linkTargetFor(ann)
			source.run(exitOK, words("topic create orders")...)
			for _, acl := range c.acls {
				source.run(exitOK, words("acl add --user "+acl)...)
			}
			commit := transactAsKafka3(t, bootstrapOf(source), "job", new(kgo.TryCommit), "orders")
			u.run(exitOK, words("link create prod --source-config ann.properties --topics .*")...)
			u.awaitMirrored(2)
			for _, flag := range []string{" --dry-run", ""} {
				said, _ := u.run(exitOK, words("link promote prod"+flag)...)
				if strings.Contains(said, "completed transactions") != (c.named != "") || !strings.Contains(said, c.named) {
					t.Errorf("%q is not the omission in %s", c.named, said)
				}
			}
			expectEndTxn(t, bootstrapOf(u), commit, c.want)
		})
	}
}

func bootstrapOf(u user) string { return strings.TrimPrefix(u.environ[0], cli.EnvBootstrap+"=") }
