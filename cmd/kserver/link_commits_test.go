package main

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"kserver/client/cli"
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

func TestPromotionCarriesCompletedCommits(t *testing.T) {
	t.Parallel()
	const unknown = protocol.InvalidProducerIDMapping
	commit, abort := new(kgo.TryCommit), new(kgo.TryAbort)
	source, from, _ := linkSource(t)
	source.run(exitOK, words("topic create unmirrored")...)
	committed := transactAsKafka3(t, from, "committed", commit, "orders")
	aborted := transactAsKafka3(t, from, "aborted", abort, "orders")
	open := transactAsKafka3(t, from, "open", nil, "unmirrored")
	stays := transactAsKafka3(t, from, "stays", commit, "users")
	elsewhere := transactAsKafka3(t, from, "elsewhere", commit, "unmirrored")
	to := startBroker(t)
	u := user{t, []string{cli.EnvBootstrap + "=" + to}}
	u.run(exitOK, words("link create prod --topics orders,users --source "+from)...)
	u.awaitMirrored(3 + 3 + 3*2) // each transaction has a record and a marker

	u.run(exitOK, words("link promote prod --topics orders --dry-run")...)
	expectEndTxn(t, to, committed, unknown)
	u.contains(exitOK, "link promote prod --topics orders", "1 of producers that are long idle, or write to other topics")
	expectEndTxn(t, to, committed, protocol.None)
	expectEndTxn(t, to, aborted, unknown)
	expectEndTxn(t, to, open, unknown)
	expectEndTxn(t, to, stays, unknown) // it may begin another transaction at the source, in the same epoch
	expectEndTxn(t, to, elsewhere, unknown)

	// Forgotten producers write past the cut of orders.
	late := transactAsKafka3(t, from, "committed", commit, "orders")
	split := transactAsKafka3(t, from, "split", commit, "orders", "users")
	whole := transactAsKafka3(t, from, "whole", commit, "users")
	u.awaitMirrored(3 + 3 + 5*2)
	u.contains(exitOK, "link promote prod", "1 may have records that the promoted topics lack", "a new uid for the sink")
	expectEndTxn(t, to, late, unknown)
	expectEndTxn(t, to, split, unknown)
	expectEndTxn(t, to, whole, protocol.None)
	expectEndTxn(t, to, stays, protocol.None)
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
