//go:build e2e

package main

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/internal/testkit"
	"kserver/protocol"
)

func TestShareGroupSkipsNothingAfterAMove(t *testing.T) {
	t.Parallel()
	for _, action := range words("promote failover") {
		t.Run(action, func(t *testing.T) {
			t.Parallel()
			source, from, _ := linkSource(t)
			source.run(exitOK, words("topic create empty")...)
			u, to := linkTo(t, from, "--topics .*")
			u.awaitMirrored(6)
			u.run(exitOK, "link", action, "prod")
			u.run(exitOK, words("produce empty -v d")...) // the producers may start before the consumers

			worker, err := kgo.NewClient(kgo.SeedBrokers(to), kgo.ShareGroup("workers"), kgo.ConsumeTopics("orders", "empty"))
			if err != nil {
				t.Fatal(err)
			}
			defer worker.Close()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			got := map[string]bool{}
			for len(got) < 4 && ctx.Err() == nil {
				worker.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got[string(r.Value)] = true })
			}
			if len(got) < 4 {
				t.Errorf("the group gets %v, want a to d", got)
			}
		})
	}
}

func TestShareGroupKeepsItsOwnResetAfterAMove(t *testing.T) {
	t.Parallel()
	_, from, _ := linkSource(t)
	u, to := linkTo(t, from, "--topics orders")
	u.awaitMirrored(3)
	u.run(exitOK, words("link failover prod")...)
	connect := func(options ...kgo.Opt) *kgo.Client {
		cl, err := kgo.NewClient(append(options, kgo.SeedBrokers(to))...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(cl.Close)
		return cl
	}
	latest := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "workers",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("latest")}},
	}}}
	if resp, err := latest.RequestWith(t.Context(), connect()); err != nil || resp.Resources[0].ErrorCode != 0 {
		t.Fatal(resp, err)
	}
	u.run(exitOK, words("topic create later")...) // the broker then has the setting too
	worker := connect(kgo.ShareGroup("workers"), kgo.ConsumeTopics("orders"))
	testkit.Slow.WaitFor(t, "a record", func() bool {
		u.run(exitOK, words("produce orders -v new")...)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		records := worker.PollFetches(ctx).Records()
		if len(records) > 0 && string(records[0].Value) != "new" {
			t.Errorf("the group starts at offset %d", records[0].Offset)
		}
		return len(records) > 0
	})
}

// worker is a member of the share group workers, which passes on the offsets of the records that it has accepted.
func worker(t *testing.T, address string) (_ *kgo.Client, offsets <-chan int64) {
	cl, done := clientOf(t, address, kgo.ShareGroup("workers"), kgo.ConsumeTopics("orders")), make(chan int64, 100)
	go func() {
		for t.Context().Err() == nil {
			fetches := cl.PollFetches(t.Context())
			fetches.EachRecord(func(r *kgo.Record) { r.Ack(kgo.AckAccept) })
			if fetches.IsClientClosed() || cl.FlushAcks(t.Context()) != nil {
				return
			}
			fetches.EachRecord(func(r *kgo.Record) { done <- r.Offset })
		}
	}()
	return cl, done
}

// setShareStart sets the start offset of the share group workers in orders.
func setShareStart(t *testing.T, address string, start int64) {
	t.Helper()
	topic := kmsg.AlterShareGroupOffsetsRequestTopic{
		Topic: "orders", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: start}},
	}
	req := kmsg.AlterShareGroupOffsetsRequest{GroupID: "workers", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{topic}}
	resp, err := req.RequestWith(t.Context(), clientOf(t, address))
	if err != nil || resp.ErrorCode != 0 || resp.Topics[0].Partitions[0].ErrorCode != 0 {
		t.Fatal(resp, err)
	}
}

func awaitShareStart(t *testing.T, address string, want int64) {
	t.Helper()
	cl := clientOf(t, address)
	testkit.Slow.Eventually(t, "the start offset", func() error {
		req := kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "workers"}}}
		resp, err := req.RequestWith(t.Context(), cl)
		if err != nil || len(resp.Groups[0].Topics) == 0 || resp.Groups[0].Topics[0].Partitions[0].StartOffset != want {
			return fmt.Errorf("%+v, %v", resp, err)
		}
		return nil
	})
}

func TestShareGroupMoves(t *testing.T) {
	t.Parallel()
	for _, action := range words("restart promote failover") {
		t.Run(action, func(t *testing.T) {
			t.Parallel()
			source, from, stop := linkSource(t)
			setShareStart(t, from, 0)
			old, doneThere := worker(t, from)
			expectOffsets(t, doneThere, 0, 1, 2)
			u, to := quickBroker(t)
			u.run(exitOK, words("link create prod --topics orders --forward orders --source "+from)...)
			awaitShareStart(t, to, 3)
			var doneHere <-chan int64
			if action == "restart" {
				_, doneHere = worker(t, to)
				testkit.Slow.WaitFor(t, "a member that waits", func() bool {
					_, _, stderr := u.execute(words("group describe workers")...)
					return strings.Contains(stderr, "it still has members at the source")
				})
			}
			source.run(exitOK, words("produce orders -v d")...)
			expectOffsets(t, doneThere, 3)
			old.Close()
			source.run(exitOK, words("produce orders -v e")...)
			if action == "failover" {
				awaitShareStart(t, to, 4)
				u.awaitMirrored(5)
				stop()
			}
			if action != "restart" {
				u.awaitOutput("1 topic promoted", "link", action, "prod")
				_, doneHere = worker(t, to)
			}
			expectOffsets(t, doneHere, 4)
		})
	}
}

func TestShareGroupKeepsTheOffsetsThatAreSetHere(t *testing.T) {
	t.Parallel()
	_, from, _ := linkSource(t)
	setShareStart(t, from, 3)
	u, to := quickBroker(t)
	u.run(exitOK, words("link create prod --topics orders --source "+from)...)
	awaitShareStart(t, to, 3)
	setShareStart(t, from, 2)
	awaitShareStart(t, to, 2)
	setShareStart(t, to, 1)
	u.contains(exitOK, "link promote prod", "group workers: it has consumed on this cluster")
	_, done := worker(t, to)
	expectOffsets(t, done, 1, 2)
}

// Kafka reports the start offset from before the last acknowledgement, and the true lag.
func TestShareGroupOfKafkaRepeatsNoFinishedJob(t *testing.T) {
	t.Parallel()
	var unsupported atomic.Bool
	m := imitate(t, func(x exchange) {
		if resp, ok := x.resp.(*kmsg.DescribeShareGroupOffsetsResponse); ok && unsupported.Load() {
			resp.Groups[0].Topics, resp.Groups[0].ErrorCode = nil, int16(protocol.UnsupportedVersion)
		} else if ok {
			resp.Groups[0].Topics[0].Partitions[0].StartOffset = 0
		}
	})
	m.real.run(exitOK, words("topic create orders -p 1")...)
	m.real.run(exitOK, "produce", "orders", "--file", m.real.file("a\nb\nc\n"))
	setShareStart(t, m.behind, 3)
	u, to := quickBroker(t)
	create := "link create prod --topics orders --source " + m.leader.String()
	unsupported.Store(true)
	u.contains(exitOK, create+" --dry-run", "group workers: the source cannot tell its start offsets")
	unsupported.Store(false)
	u.run(exitOK, words(create)...)
	awaitShareStart(t, to, 3)

	m.real.run(exitOK, words("produce orders -v d")...)
	u.awaitMirrored(4)
	u.run(exitOK, words("link promote prod --dry-run")...)
	setShareStart(t, m.behind, 0) // all jobs are to be done again
	awaitShareStart(t, to, 0)
	setShareStart(t, m.behind, 4)
	awaitShareStart(t, to, 4)

	m.real.run(exitOK, words("produce orders -v e")...)
	u.awaitMirrored(5)
	u.run(exitOK, words("link promote prod")...)
	_, done := worker(t, to)
	expectOffsets(t, done, 4)
}
