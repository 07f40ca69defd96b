//go:build e2e

package main

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/internal/testkit"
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
