package main

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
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
