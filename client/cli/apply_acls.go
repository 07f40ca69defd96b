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
	for _, some := range inSteps(missing) {
		d.addACLs(some)
	}
	sortACLs(have)
	for _, l := range have {
		if !wanted[l] && d.fence.checkACL(l) == nil && d.prunes("acls") {
			d.prunedACLs = append(d.prunedACLs, l)
		}
	}
	d.warnOfOpening(ctx, slices.Concat(have, missing), d.prunedACLs)
	return nil
}

// aclsPerStep keeps a request well within a controller's limit of 10,000 records, and within --timeout on Kafka.
const aclsPerStep = 1000

// inSteps divides ACLs into steps, in the order in which to add them; they are removed in the opposite order. The ACLs on the cluster
// come first, because the caller needs them for the other steps. Denials follow, so that no step allows more than the first or the last
// state does.
func inSteps(lines []aclLine) [][]aclLine {
	rank := func(l aclLine) int {
		switch {
		case l.Resource == "cluster":
			return 0
		case l.Permission == "deny":
			return 1
		}
		return 2
	}
	if len(lines) > aclsPerStep {
		lines = slices.SortedStableFunc(slices.Values(lines), func(a, b aclLine) int { return rank(a) - rank(b) })
	}
	return slices.Collect(slices.Chunk(lines, aclsPerStep))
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
