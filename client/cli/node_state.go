package cli

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"kserver/client"
	"kserver/protocol/operations"
)

// kserverFeature is the feature that lets the controllers store the states of nodes.
const kserverFeature = "kserver.version"

// nodeStates lists the nodes that an operator has taken out of service. They get no new replicas.
type nodeStates struct {
	// hasStates is false for Apache Kafka, and for a cluster that still has nodes of it.
	hasStates               bool
	inMaintenance, draining []int32
	// hasMoveRates is true if a move can have its own rate.
	hasMoveRates bool
}

func (cc *clusterClient) nodeStates(ctx context.Context) (states nodeStates, err error) {
	versions, err := cc.versions(ctx)
	if err != nil || !slices.ContainsFunc(features(versions), func(f featureLine) bool {
		return f.Name == kserverFeature && f.Finalized != nil && *f.Finalized >= 1
	}) {
		return states, err
	}
	status, err := client.DescribeStatus(ctx, cc.cl)
	if errors.Is(err, client.ErrUnsupported) {
		return states, nil
	} else if err != nil {
		return states, err
	}
	states.hasStates, states.hasMoveRates = true, status.MoveRates
	for _, n := range status.Nodes {
		switch n.State {
		case operations.InMaintenance:
			states.inMaintenance = append(states.inMaintenance, n.ID)
		case operations.Draining:
			states.draining = append(states.draining, n.ID)
		}
	}
	return states, nil
}

func (n nodeStates) stateOf(id int32) operations.NodeState {
	switch {
	case slices.Contains(n.inMaintenance, id):
		return operations.InMaintenance
	case slices.Contains(n.draining, id):
		return operations.Draining
	}
	return operations.InService
}

// controllerStatus returns the status of the cluster. It fails unless the active controller provides it.
func (cc *clusterClient) controllerStatus(ctx context.Context) (*operations.Status, error) {
	status, err := client.DescribeStatus(ctx, cc.cl)
	if err == nil && status.Reduced {
		return nil, client.Failf(client.ExitUnreachable, "there is no active controller")
	}
	return status, err
}

// alterState changes the state of a node, or only checks that it could.
func (cc *clusterClient) alterState(ctx context.Context, change operations.AlterNodeState) error {
	switch err := client.AlterNodeState(ctx, cc.cl, change); {
	case errors.Is(err, kerr.BrokerIDNotRegistered):
		return noSuchNode(change.Node)
	case errors.Is(err, kerr.PolicyViolation):
		return client.Failf(client.ExitFailed, "%w; give --force to continue anyway", err)
	default:
		return err
	}
}

func noSuchNode(id int32) error {
	return client.Failf(client.ExitNotFound, "the cluster has no node %d", id)
}
