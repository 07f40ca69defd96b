package main

import (
	"cmp"
	"context"
	"fmt"
	"os"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/cmd/kbench/internal/load"
	"kserver/cmd/kbench/internal/report"
)

// joinShareGroup returns consumers that form a new share group, which reads the topic from its beginning.
func (s *session) joinShareGroup(o *load.ConsumeOptions) (clients, error) {
	name := s.newGroups(newRun(), 1)[0]
	if err := s.target.setShareStart(name, kmsg.IncrementalAlterConfigOpSet); err != nil {
		return clients{}, fmt.Errorf("configure the share group %s: %w", name, err)
	}
	reset := func() { // the settings of a group outlive it
		if err := s.target.setShareStart(name, kmsg.IncrementalAlterConfigOpDelete); err != nil {
			fmt.Fprintf(os.Stderr, "%sthe settings of group %s: %v\n", report.LeftBehind, name, err)
		}
	}
	g, err := load.JoinShareGroup(s.ctx, o, name)
	if err != nil {
		reset()
		return clients{}, err
	}
	return clients{o.Consumers, g.Run, func() { g.Close(); reset() }}, nil
}

// setShareStart sets or deletes share.auto.offset.reset=earliest, also after an interruption.
func (c *connection) setShareStart(group string, op kmsg.IncrementalAlterConfigOp) error {
	ctx, cancel := context.WithTimeout(context.Background(), c.timeout)
	defer cancel()
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Op: op, Value: new("earliest")}},
	}}
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return err
	}
	for _, r := range resp.Resources {
		if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
			return client.ResponseError("cannot alter its settings", err, *cmp.Or(r.ErrorMessage, new("")))
		}
	}
	return nil
}
