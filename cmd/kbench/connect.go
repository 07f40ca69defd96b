package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/cmd/kbench/internal/pace"
	"kserver/cmd/kbench/internal/report"
	"kserver/internal/version"
)

// connection is the client for everything but the load.
type connection struct {
	client  *kgo.Client
	admin   *kadm.Client
	timeout time.Duration // --timeout
}

// connect returns once a broker has responded. The caller closes the client.
func connect(ctx context.Context, o *commonOptions) (*connection, error) {
	// With a longer minimum age, the client takes seconds to notice a topic that it has just created.
	cl, err := kgo.NewClient(append(o.config.Options(), kgo.ClientID(o.ClientID), kgo.MetadataMinAge(leaderPoll))...)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errUsage, err)
	}
	limited, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	if err = client.Ping(limited, cl); err == nil {
		return &connection{cl, kadm.NewClient(cl), o.Timeout}, nil
	}
	client.Close(cl)
	_, closedEarly := errors.AsType[*kgo.ErrFirstReadEOF](err)
	switch reason, dialing := client.DialFailure(err); {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case dialing:
		return nil, fmt.Errorf("no broker at %s: %s", o.Where(), strings.TrimPrefix(reason, o.Where()+": "))
	case limited.Err() != nil:
		return nil, fmt.Errorf("%s did not respond within %v (--timeout)", o.Where(), o.Timeout)
	case closedEarly || errors.Is(err, io.EOF):
		return nil, fmt.Errorf("%s closed the connection immediately: %s", o.Where(), o.ClosedHint())
	}
	return nil, fmt.Errorf("connect to %s: %w", o.Where(), err)
}

func (c *connection) close() { client.Close(c.client) }

// describe asks the cluster for its brokers and its API versions, which indicate its Kafka release.
func (c *connection) describe(ctx context.Context, e *report.Endpoint) error {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "kbench", version.Number
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return err
	}
	e.Guess = nearestRelease(resp)
	e.APIs = len(resp.ApiKeys)
	for _, k := range resp.ApiKeys {
		switch kmsg.Key(k.ApiKey) {
		case kmsg.Produce:
			e.Produce = [2]int16{k.MinVersion, k.MaxVersion}
		case kmsg.Fetch:
			e.Fetch = [2]int16{k.MinVersion, k.MaxVersion}
		}
	}
	e.Features = make(map[string]int16)
	for _, f := range resp.FinalizedFeatures {
		e.Features[f.Name] = f.MaxVersionLevel
	}
	md, err := c.admin.BrokerMetadata(ctx)
	if err != nil {
		return err
	}
	e.ClusterID, e.Brokers = md.Cluster, len(md.Brokers)
	return nil
}

// deleteFamily deletes a temporary topic, and those whose names begin with its name and a hyphen. That name must have a random part.
func (c *connection) deleteFamily(name string) {
	ctx, cancel := context.WithTimeout(context.Background(), c.timeout)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest() // kadm would answer from its cache
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		fmt.Fprintf(os.Stderr, "%stopic %s*: %v\n", report.LeftBehind, name, err)
		return
	}
	var names []string
	for _, t := range resp.Topics {
		if t.Topic != nil && strings.HasPrefix(*t.Topic+"-", name+"-") {
			names = append(names, *t.Topic)
		}
	}
	c.deleteTopics(names...)
}

// deleteGroupFamily deletes the consumer groups whose names begin with a prefix, which must have a random part.
func (c *connection) deleteGroupFamily(prefix string) {
	ctx, cancel := context.WithTimeout(context.Background(), c.timeout)
	defer cancel()
	listed, err := c.admin.ListGroups(ctx)
	if err != nil {
		fmt.Fprintf(os.Stderr, "%sgroup %s*, if any: %v\n", report.LeftBehind, prefix, err)
	}
	c.deleteGroups(slices.DeleteFunc(listed.Groups(), func(name string) bool { return !strings.HasPrefix(name, prefix) })...)
}

// deleteGroups deletes consumer groups, and warns of those that are left. It first removes their members: those of a lost process, or
// those that could not leave, stay until their session timeout.
func (c *connection) deleteGroups(names ...string) {
	if len(names) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), c.timeout)
	defer cancel()
	groups, _ := c.admin.DescribeGroups(ctx, names...) // the deletion fails if a member is left
	for name, group := range groups {
		leave := kmsg.NewPtrLeaveGroupRequest() // kadm removes only static members
		leave.Group = name
		for _, m := range group.Members {
			leave.Members = append(leave.Members, kmsg.LeaveGroupRequestMember{MemberID: m.MemberID})
		}
		if len(leave.Members) > 0 {
			_, _ = leave.RequestWith(ctx, c.client)
		}
	}
	// A group may not be empty at once: its first rebalance lasts for group.initial.rebalance.delay.ms, even if all members leave.
	const backoff = 100 * time.Millisecond
	left := c.tryDeleteGroups(ctx, names)
	for slices.ContainsFunc(slices.Collect(maps.Values(left)), isNonEmpty) && pace.SleepUntil(ctx, pace.Now()+int64(backoff)) == nil {
		left = c.tryDeleteGroups(ctx, slices.Collect(maps.Keys(left)))
	}
	for _, name := range slices.Sorted(maps.Keys(left)) {
		fmt.Fprintf(os.Stderr, "%sgroup %s: %v\n", report.LeftBehind, name, left[name])
	}
}

func isNonEmpty(err error) bool { return errors.Is(err, kerr.NonEmptyGroup) }

func isUnknownGroup(err error) bool { return errors.Is(err, kerr.GroupIDNotFound) }

// tryDeleteGroups returns the error of each group that is left.
func (c *connection) tryDeleteGroups(ctx context.Context, names []string) map[string]error {
	left := map[string]error{}
	deleted, err := c.admin.DeleteGroups(ctx, names...)
	for _, name := range names {
		response, answered := deleted[name]
		if !answered {
			response.Err = err
		}
		if response.Err != nil && !isUnknownGroup(response.Err) {
			left[name] = response.Err
		}
	}
	return left
}

// deleteTopics deletes temporary topics, also after an interruption. A topic that cannot be deleted does
// not invalidate the result, so that is only a warning.
func (c *connection) deleteTopics(names ...string) {
	const topicsAtOnce = 200
	for chunk := range slices.Chunk(names, topicsAtOnce) {
		ctx, cancel := context.WithTimeout(context.Background(), c.timeout)
		deleted, err := c.admin.DeleteTopics(ctx, chunk...)
		cancel()
		for _, name := range chunk {
			if err := errors.Join(err, deleted[name].Err); err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
				fmt.Fprintf(os.Stderr, "%stopic %s: %v\n", report.LeftBehind, name, err)
			}
		}
	}
}
