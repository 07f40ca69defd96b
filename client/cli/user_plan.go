package cli

import (
	"context"
	"fmt"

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
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeClusterAuthorizedOperations = true
	resp, err := req.RequestWith(ctx, cc.cl)
	if err != nil {
		return err
	}
	if err := brokerError("the cluster", resp.ErrorCode, resp.ErrorMessage); err != nil {
		return err
	}
	err = checkAuthorized(kadm.DecodeACLOperations(resp.ClusterAuthorizedOperations), kmsg.ACLOperationAlter, kerr.ClusterAuthorizationFailed)
	return client.ResponseError("the cluster", err, "")
}
