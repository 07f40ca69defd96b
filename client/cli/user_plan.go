package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/client/command"
)

// planUserAdd shows the SCRAM credentials that a user would have. Kafka has no dry run for this.
func planUserAdd(ctx context.Context, cc *clusterClient, name string, mechanisms []kadm.ScramMechanism) (command.Plan, error) {
	if err := cc.mayAlterCluster(ctx); err != nil {
		return nil, err
	}
	users, err := cc.adm.DescribeUserSCRAMs(ctx, name)
	if err != nil {
		return nil, err
	}
	now := make(map[kadm.ScramMechanism]*string)
	u := users[name]
	if u.Err != nil && !errors.Is(u.Err, kerr.ResourceNotFound) {
		return nil, userError(name, u.Err, u.ErrMessage)
	}
	for _, i := range u.CredInfos {
		now[i.Mechanism] = new(fmt.Sprintf("a password, hashed %d times", i.Iterations))
	}
	part := command.NewPart("user", name, "could log in")
	for _, m := range mechanisms {
		part.Changes = append(part.Changes, command.Change{What: m.String(), Old: now[m], New: new(fmt.Sprintf("the new password, hashed %d times", scramIterations))})
	}
	return command.Plan{part}, nil
}

// planUserRemove shows the credentials that would be removed. Kafka has no dry run for this.
func planUserRemove(ctx context.Context, cc *clusterClient, users kadm.DescribedUserSCRAMs) (command.Plan, error) {
	if err := cc.mayAlterCluster(ctx); err != nil {
		return nil, err
	}
	plan := command.Plan{}
	var failures tally
	for _, u := range users.Sorted() {
		if !failures.add(userError(u.User, u.Err, u.ErrMessage)) {
			continue
		}
		part := command.NewPart("user", u.User, "could be removed")
		for _, i := range u.CredInfos {
			part.Remove(i.Mechanism.String(), "a password")
		}
		if acls, _, err := cc.findACLs(ctx, aclFlags{user: u.User}); err == nil && len(acls) > 0 { // without an authorizer there are none
			part.Note("The user's ACLs are not removed (%s): kserver acl list --user %s", count(len(acls), "ACL"), command.Quote(u.User))
		}
		plan = append(plan, part)
	}
	return plan, failures.err()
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
