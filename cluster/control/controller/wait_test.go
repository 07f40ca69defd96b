package controller

import (
	"context"
	"time"

	"kserver/protocol"
)

// node wraps the controller's admin methods so that they block and return the result instead of
// calling done. A cancelled context means a timeout of 0.

func wait[R any](ctx context.Context, begin func(timeout time.Duration, done func(R))) R {
	timeout := time.Minute
	if ctx.Err() != nil {
		timeout = 0
	}
	result := make(chan R, 1)
	begin(timeout, func(r R) { result <- r })
	return <-result
}

func (n *node) CreateTopics(ctx context.Context, topics []CreatableTopic, validateOnly bool, permit Permit) []TopicResult {
	return wait(ctx, func(t time.Duration, done func([]TopicResult)) {
		n.Controller.CreateTopics(t, topics, validateOnly, permit, done)
	})
}

func (n *node) DeleteTopics(ctx context.Context, refs []TopicRef, permit Permit) []DeleteResult {
	return wait(ctx, func(t time.Duration, done func([]DeleteResult)) { n.Controller.DeleteTopics(t, refs, permit, done) })
}

func (n *node) CreatePartitions(ctx context.Context, topics []NewPartitions, validateOnly bool, permit Permit) []PartitionsResult {
	return wait(ctx, func(t time.Duration, done func([]PartitionsResult)) {
		n.Controller.CreatePartitions(t, topics, validateOnly, permit, done)
	})
}

func (n *node) AlterConfigs(ctx context.Context, alterations []ConfigAlteration, validateOnly bool) []*protocol.Error {
	return wait(ctx, func(t time.Duration, done func([]*protocol.Error)) {
		n.Controller.AlterConfigs(t, alterations, validateOnly, done)
	})
}

func (n *node) AlterClientQuotas(ctx context.Context, alterations []QuotaAlteration, validateOnly bool) []*protocol.Error {
	return wait(ctx, func(t time.Duration, done func([]*protocol.Error)) {
		n.Controller.AlterClientQuotas(t, alterations, validateOnly, done)
	})
}

func (n *node) ElectLeaders(ctx context.Context, kind ElectionType, topics []TopicPartitions) ([]PartitionsOutcome, *protocol.Error) {
	o := wait(ctx, func(t time.Duration, done func(Outcomes)) { n.Controller.ElectLeaders(t, kind, topics, done) })
	return o.Topics, o.Err
}

func (n *node) AlterReassignments(ctx context.Context, topics []Reassignment) ([]PartitionsOutcome, *protocol.Error) {
	o := wait(ctx, func(t time.Duration, done func(Outcomes)) { n.Controller.AlterReassignments(t, topics, done) })
	return o.Topics, o.Err
}

func (n *node) UpdateFeatures(ctx context.Context, updates []FeatureUpdate, validateOnly bool) *protocol.Error {
	return wait(ctx, func(t time.Duration, done func(*protocol.Error)) {
		n.Controller.UpdateFeatures(t, updates, validateOnly, done)
	})
}
