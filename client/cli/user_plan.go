package cli

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/client/command"
)

// planUserAdd shows the SCRAM credentials that a user would have. Kafka has no dry run for this.
func planUserAdd(ctx context.Context, cc *clusterClient, name string, slots []passwordSlot) (command.Plan, error) {
	if err := cc.mayAlterCluster(ctx); err != nil {
		return nil, err
	}
	part := command.NewPart("user", name, "could log in")
	for _, slot := range slots {
		change := command.Change{What: slot.mechanism.String(), New: new(fmt.Sprintf("the new password, hashed %d times", slot.Iterations))}
		if slot.oldIterations > 0 {
			change.Old = new(fmt.Sprintf("a password, hashed %d times", slot.oldIterations))
		}
		part.Changes = append(part.Changes, change)
	}
	return command.Plan{part}, nil
}

// mayAlterCluster fails if the broker reports that the caller lacks the Alter permission on the
// cluster.
func (cc *clusterClient) mayAlterCluster(ctx context.Context) error {
	allowed, err := cc.clusterOperations(ctx)
	if err != nil {
		return err
	}
	return client.ResponseError("the cluster", checkAuthorized(allowed, kmsg.ACLOperationAlter, kerr.ClusterAuthorizationFailed), "")
}

// mayDescribeCluster reports whether the caller is known to have that permission, with which a list of groups is complete.
func (cc *clusterClient) mayDescribeCluster(ctx context.Context) bool {
	allowed, err := cc.clusterOperations(ctx)
	return err == nil && slices.Contains(allowed, kmsg.ACLOperationDescribe)
}

func (cc *clusterClient) clusterOperations(ctx context.Context) ([]kadm.ACLOperation, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeClusterAuthorizedOperations = true
	resp, err := req.RequestWith(ctx, cc.cl)
	if err != nil {
		return nil, err
	}
	return kadm.DecodeACLOperations(resp.ClusterAuthorizedOperations), brokerError("the cluster", resp.ErrorCode, resp.ErrorMessage)
}
