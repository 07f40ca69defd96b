//go:build e2e

package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"kserver/client/cli"
	"kserver/protocol/recordbatch"
	"kserver/protocol/recordbatch/recordbatchtest"
)

// produceBatch stores a batch in partition 0 as it is. It uses a version of Produce that adds no partition to a transaction.
func produceBatch(t *testing.T, address, topic string, transactionalID *string, batch recordbatch.Batch) {
	t.Helper()
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.Produce.Int16(), 11)
	cl, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.MaxVersions(versions))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	req := kmsg.NewPtrProduceRequest()
	req.TransactionID = transactionalID
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}
	if resp, err := req.RequestWith(t.Context(), cl); err != nil || resp.Topics[0].Partitions[0].ErrorCode != 0 {
		t.Fatalf("%+v, %v", resp, err)
	}
}

// consume fails at a malformed batch, and an operator can always skip the batch.
func TestCommandsAtAMalformedBatch(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	address := strings.TrimPrefix(c.environ[0], cli.EnvBootstrap+"=")
	for i, bad := range recordbatchtest.Malformed(time.Now().UnixMilli()) {
		topic := fmt.Sprint("t", i)
		c.run(exitOK, "topic", "create", topic, "-c", "compressed.batch.validation=header")
		produceBatch(t, address, topic, nil, bad.Batch)
		if bad.Name == "bad record" { // no later record shows the gap
			c.fails(exitFailed, "offsets 0 to 2 is malformed", "consume", topic, "-e")
		}
		c.run(exitOK, "produce", topic, "--file", c.file("after\n"))
		after := fmt.Sprint(bad.Batch.Count())
		c.prints("after\n", "consume", topic, "-e", "--from", after)
		c.says(after, "group", "reset-offsets", "g", "--topic", topic, "--to-offset", after, "--execute")
		switch bad.Name {
		case "bomb": // the client library decodes up to 1 GiB, which takes too long here
		case "too many records": // the header gives the last one no offset
			c.prints("bad\nbad\nafter\n", "consume", topic, "-e")
		case "not zstd", "cut short":
			c.run(exitFailed, "consume", topic, "-e")
		default:
			c.fails(exitFailed, "continue at offset "+after, "consume", topic, "-e")
			c.fails(exitFailed, "continue at offset "+after, "consume", topic, "-e", "--group", topic)
		}
	}
}

func TestConsumeWarnsOfDeletedRecords(t *testing.T) {
	t.Parallel()
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t)}}
	u.run(exitOK, "produce", "t", "--file", u.file("a\nb\nc\nd\n"))
	u.prints("a\n", words("consume t --group g -n 1")...)
	u.prints("a\n", words("consume t --group late -n 1")...)
	u.run(exitOK, words("topic delete-records t --before 3")...)
	u.fails(exitOK, "t/0: the group's offset 1 was deleted; beginning at 4", words("consume t --group late --from end -e")...)
	u.fails(exitOK, "t/0: offsets 1 to 2 were deleted before they were read", words("consume t --group g -n 1")...)
}

// A gap is no error if it holds only aborted records, also at the end.
func TestConsumePassesAbortedRecords(t *testing.T) {
	t.Parallel()
	address := startBroker(t)
	u := user{t, []string{cli.EnvBootstrap + "=" + address}}
	u.run(exitOK, words("produce orders --value a")...)
	abort := func(cl *kgo.Client) {
		if err := cl.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
			t.Fatal(err)
		}
	}
	abort(transact(t, address, "first", "aborted"))
	u.run(exitOK, words("produce orders --value b")...)
	last := transact(t, address, "last", "aborted")
	transact(t, address, "open", "open") // it hides the next marker
	abort(last)
	u.prints("a\nb\n", words("consume orders -n 2")...)
	u.prints("a\nb\n", words("consume orders -e")...)
}
