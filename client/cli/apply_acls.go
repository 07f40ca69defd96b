package cli

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client/command"
)

// compareACLs adds the step for the missing ACLs, and sets d.prunedACLs.
func (d *differ) compareACLs(ctx context.Context, entries []manifestACL) error {
	have, err := d.cluster.describeACLs(ctx, new(aclFlags).describe())
	if errors.Is(err, kerr.SecurityDisabled) && len(entries) == 0 {
		return nil // without an authorizer there are none
	}
	if err != nil {
		return err
	}
	exists, wanted := make(map[aclLine]bool), make(map[aclLine]bool)
	for _, l := range have {
		exists[l] = true
	}
	var missing []aclLine
	for _, entry := range entries {
		lines, _ := entry.lines() // ParseManifest has checked it
		for _, l := range lines {
			if !exists[l] && !wanted[l] {
				missing = append(missing, l)
			}
			wanted[l] = true
		}
	}
	d.warnOfNewACLs(ctx, missing)
	d.warnOfLockout(ctx, have, missing)
	d.addACLs(missing)
	sortACLs(have)
	for _, l := range have {
		if !wanted[l] && d.fence.checkACL(l) == nil && d.prunes("acls") {
			d.prunedACLs = append(d.prunedACLs, l)
		}
	}
	d.warnOfOpening(ctx, slices.Concat(have, missing), d.prunedACLs)
	return nil
}

func (d *differ) addACLs(lines []aclLine) {
	part, create := command.NewPart("acl", "", "added"), kmsg.NewPtrCreateACLsRequest()
	for _, l := range lines {
		part.Add(l.String(), "a rule")
		create.Creations = append(create.Creations, l.creation())
	}
	d.add(part, "", func(ctx context.Context, validate bool) error {
		if validate {
			return d.cluster.mayAlterCluster(ctx)
		}
		resp, err := create.RequestWith(ctx, d.cluster.cl)
		for i := 0; err == nil && i < min(len(resp.Results), len(lines)); i++ {
			err = brokerError(lines[i].String(), resp.Results[i].ErrorCode, resp.Results[i].ErrorMessage)
		}
		return err
	})
}

func (d *differ) removeACLs(lines []aclLine) {
	part := command.NewPart("acl", "", "removed")
	for _, l := range lines {
		part.Remove(l.String(), "a rule")
	}
	d.add(part, "", func(ctx context.Context, validate bool) error {
		if validate {
			return d.cluster.mayAlterCluster(ctx)
		}
		return d.cluster.deleteACLs(ctx, lines)
	})
}
