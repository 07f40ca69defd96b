package cli

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client/command"
)

// nodePart makes the part of a plan for a node.
func nodePart(id int32, done string) command.PlanPart {
	return command.NewPart("node", fmt.Sprint(id), done)
}

// planAdd shows the voters after a controller is added. Kafka has no dry run for this.
func planAdd(ctx context.Context, cc *clusterClient, added controllerLine) (command.Plan, error) {
	if err := cc.mayAlterCluster(ctx); err != nil {
		return nil, err
	}
	part := nodePart(added.ID, "could get a vote")
	part.Title = fmt.Sprintf("node %d could become a voter", added.ID)
	if added.isVoter() {
		part = nodePart(added.ID, "has a vote already")
		part.Title = fmt.Sprintf("node %d is already a voter", added.ID)
		return command.Plan{part}, nil
	}
	list, err := cc.controllers(ctx)
	if err != nil {
		return nil, err
	}
	voters := voters(list)
	after := append(slices.Clone(voters), added.ID)
	slices.Sort(after)
	part.Change("controllers that vote", ids(voters), ids(after))
	noteQuorum(&part, len(voters), len(after))
	return command.Plan{part}, nil
}

// voters returns the node IDs of the voters.
func voters(list []controllerLine) (out []int32) {
	for _, c := range list {
		if c.isVoter() {
			out = append(out, c.ID)
		}
	}
	slices.Sort(out)
	return out
}

// noteQuorum adds a note on how many failures the quorum tolerates with the new number of voters.
func noteQuorum(p *command.PlanPart, before, after int) {
	lost := func(n int) int { return (n - 1) / 2 }
	switch b, a := lost(before), lost(after); {
	case a == 0:
		p.Note("The quorum is unavailable if any one voter fails. Use three or five voters.")
	case a != b:
		p.Note("The number of voters that may fail becomes %d (now %d).", a, b)
	}
}

// noteVoterRemoved adds the removal of a voter to a plan.
func noteVoterRemoved(p *command.PlanPart, before []int32, id int32) {
	after := without(before, []int32{id})
	p.Change("controllers that vote", ids(before), cmp.Or(ids(after), "none"))
	noteQuorum(p, len(before), len(after))
}

// planRemove shows what removing a node would change. Kafka has no dry run for this.
func planRemove(ctx context.Context, cc *clusterClient, id int32, keepVoter bool) (command.Plan, error) {
	if err := cc.mayAlterCluster(ctx); err != nil {
		return nil, err
	}
	list, err := cc.controllers(ctx)
	if err != nil {
		return nil, err
	}
	part := nodePart(id, "could be removed")
	if before := voters(list); slices.Contains(before, id) && !keepVoter {
		noteVoterRemoved(&part, before, id)
	}
	registered, err := cc.registered(ctx, id)
	if err != nil {
		return nil, err
	}
	if registered {
		part.Remove("registration as a broker", "yes")
	}
	if len(part.Changes) == 0 && !keepVoter {
		return nil, noSuchNode(id)
	}
	return command.Plan{part}, nil
}

// registered reports whether a broker is registered, even if it is down. Clusters before Kafka 4.0 do
// not list brokers that are down, so on such clusters every broker counts as registered.
func (cc *clusterClient) registered(ctx context.Context, id int32) (bool, error) {
	brokers, known, err := cc.registeredBrokers(ctx)
	return !known || slices.ContainsFunc(brokers, func(b kmsg.DescribeClusterResponseBroker) bool { return b.NodeID == id }), err
}

// registeredBrokers returns all brokers, including those that are down. known is false for clusters
// before Kafka 4.0, which cannot list them.
func (cc *clusterClient) registeredBrokers(ctx context.Context) (brokers []kmsg.DescribeClusterResponseBroker, known bool, err error) {
	if err := cc.need(ctx, "listing brokers"); err != nil || cc.served[int16(kmsg.DescribeCluster)] < 2 {
		return nil, false, err
	}
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeFencedBrokers = true
	resp, err := req.RequestWith(ctx, cc.cl)
	if err != nil {
		return nil, false, err
	}
	return resp.Brokers, true, brokerError("the cluster", resp.ErrorCode, resp.ErrorMessage)
}

// planFeatures shows the levels that features would have.
func planFeatures(ctx context.Context, cc *clusterClient, wanted map[string]int16) (command.Plan, error) {
	resp, err := cc.versions(ctx)
	if err != nil {
		return nil, err
	}
	now := make(map[string]*string)
	for _, f := range features(resp) {
		if f.Finalized != nil {
			now[f.Name] = new(fmt.Sprint(*f.Finalized))
		}
	}
	part := command.NewPart("features", "", "could be changed")
	part.Title = count(len(wanted), "feature") + " could be changed"
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		part.Changes = append(part.Changes, command.Change{What: name, Old: now[name], New: new(fmt.Sprint(wanted[name]))})
	}
	return command.Plan{part}, nil
}
