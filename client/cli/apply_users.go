package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"kserver/client"
	"kserver/client/command"
)

// compareUsers finds the passwords to set and the users to remove. It must follow the comparison of ACLs and quotas.
func (d *differ) compareUsers(ctx context.Context, want []manifestUser) error {
	have, err := d.cluster.readUsers(ctx)
	if err != nil {
		return err
	}
	var access *userAccess
	setsPasswords := slices.ContainsFunc(want, func(u manifestUser) bool { return u.password != "" })
	removesUsers := slices.Contains(d.prune, "users")
	if setsPasswords || removesUsers {
		access, err = d.readUserAccess(ctx, removesUsers || d.fence.exists())
		if err != nil {
			return err
		}
	}
	listed := make(map[string]bool)
	for _, u := range want {
		listed[u.Name] = true
		_, exists := have[u.Name]
		if u.password != "" {
			if err := d.comparePassword(u, exists, access); err != nil {
				return err
			}
		} else if !exists {
			d.out.note("warning: %s: user %s has no password, and cannot log in with one", u.where, visible(u.Name))
		}
	}
	for _, u := range have.Sorted() {
		if !listed[u.User] && d.fence.checkName(u.User) == nil && d.prunes("users") {
			d.removeUser(u, access)
		}
	}
	return nil
}

// comparePassword adds a step unless the user has the password already. If the file may not set it, the file is invalid.
func (d *differ) comparePassword(u manifestUser, exists bool, access *userAccess) error {
	refuse := func(reason error) error {
		d.invalid.add(fmt.Errorf("%s: user %s: %w", u.where, visible(u.Name), reason))
		return nil // the comparison goes on, to name all faults
	}
	if reason := d.fence.checkPrivileges(u.Name, access); reason != nil {
		return refuse(reason)
	}
	slots, known, err := d.outdatedSlots(u)
	if err != nil || len(slots) == 0 {
		return err
	}
	// These users would not be able to connect again, perhaps before all their mechanisms have the password.
	locksOut := len(access.nodes[u.Name]) > 0 || (exists && u.Name == access.caller)
	reason := d.fence.checkPermissions(u.Name, access)
	stored := func(slot passwordSlot) bool { return slot.oldIterations > 0 }
	onlyAddsDefault := exists && u.Mechanisms == nil && !slices.ContainsFunc(slots, stored) // the password itself is unchanged
	switch {
	case onlyAddsDefault && (locksOut || reason != nil):
		return nil
	case locksOut && !known:
		d.out.note("warning: %s: the password of %s is not set: this cluster cannot tell whether it differs, and %s",
			u.where, visible(u.Name), access.whyReserved(u.Name))
		return nil
	case locksOut:
		reason = fmt.Errorf("%s, so only kserver user add sets its password", access.whyReserved(u.Name))
	case reason == nil && !exists:
		reason = d.fence.checkNewUser(u.Name, access)
	}
	if reason != nil {
		return refuse(reason)
	}
	part := planPassword(u.Name, slots, exists, known)
	for _, l := range d.fence.grantedOutside(u.Name, access) {
		part.Note("Outside the prefix, the user has the ACL %s.", l)
	}
	d.add(part, u.where, func(ctx context.Context, validate bool) error {
		if validate {
			return d.cluster.mayAlterCluster(ctx)
		}
		return d.setPassword(ctx, u.Name, u.password, slots)
	})
	return nil
}

// outdatedSlots returns the slots that lack the user's password. known is false if some of them may have it after all.
func (d *differ) outdatedSlots(u manifestUser) (outdated []passwordSlot, known bool, _ error) {
	ctx, cancel := d.cluster.step() // hashing the passwords of many users may take longer than --timeout
	defer cancel()
	wanted, _ := u.mechanisms() // ParseManifest has checked them
	if len(wanted) == 0 {       // also for an existing user, whose creation may have been interrupted
		wanted = scramMechanisms
	}
	slots, err := passwordSlots(ctx, d.cluster, u.Name, wanted)
	if err != nil {
		return nil, false, err
	}
	known = true
	for _, slot := range slots {
		same, told, err := slot.holds(ctx, d.cluster, u.Name, u.password)
		if err != nil {
			return nil, false, err
		}
		if !same {
			outdated = append(outdated, slot)
		}
		known = known && told
	}
	if !known && errors.Is(d.cluster.mayAlterCluster(ctx), kerr.ClusterAuthorizationFailed) {
		return nil, false, client.Failf(client.ExitFailed, "%s: only those who may set a password can compare it: %s",
			u.where, askAdministrator)
	}
	return outdated, known, nil
}

func planPassword(name string, slots []passwordSlot, exists, known bool) command.PlanPart {
	part := command.NewPart("user", name, "created")
	if exists {
		part.Done = "changed"
	}
	for _, slot := range slots {
		if slot.oldIterations == 0 {
			part.Add(slot.mechanism.String(), "the given password")
		} else {
			part.Change(slot.mechanism.String(), "a password", "the given password")
		}
	}
	if !known {
		part.Note("This cluster cannot tell whether the password differs, so each run sets it again. That may close the user's connections.")
	}
	return part
}

// removeUser adds a step, unless others depend on the user.
func (d *differ) removeUser(u kadm.DescribedUserSCRAM, access *userAccess) {
	if reason := access.whyReserved(u.User); reason != "" {
		d.out.note("user %s is not in the file, but stays: %s", visible(u.User), reason)
		return
	}
	if err := d.fence.checkPermissions(u.User, access); err != nil { // the team may believe that it has withdrawn a password
		d.invalid.add(fmt.Errorf("user %s cannot be pruned: %w; to keep it, list it without a password", visible(u.User), err))
		return
	}
	if access.superUsersUnknown != nil {
		d.invalid.add(fmt.Errorf("user %s is not pruned, because %w; use kserver user remove", visible(u.User), access.superUsersUnknown))
		return
	}
	left := access.of(u.User)
	left.acls = slices.DeleteFunc(left.acls, func(l aclLine) bool { return slices.Contains(d.prunedACLs, l) })
	left.quotas = slices.DeleteFunc(left.quotas, func(q manifestQuota) bool { return slices.Contains(d.prunedQuotas, q.Entity.String()) })
	part := planUserRemoval(u, "removed")
	part.Notes = append(part.Notes, inheritanceNotes(u.User, left)...)
	d.add(part, "", func(ctx context.Context, validate bool) error {
		if validate {
			return d.cluster.mayAlterCluster(ctx)
		}
		return d.cluster.removeCredentials(ctx, u)
	})
}
