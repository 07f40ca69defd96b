package cli

import (
	"cmp"
	"context"
	"slices"
	"strings"
)

// userPrefix is how the principal of a user begins. ACLs and logs show principals, so every command accepts one for a user's name.
const userPrefix = "User:"

// groupPrefix is how the principal of a group of users begins.
const groupPrefix = "Group:"

// userName returns the name for a name or a principal.
func userName(given string) string { return cmp.Or(strings.TrimPrefix(given, userPrefix), given) }

// principalOf returns the principal for a name or a principal. A colon does not tell them apart: spiffe://shop/pay is a name.
func principalOf(given string) string {
	if strings.HasPrefix(given, userPrefix) || strings.HasPrefix(given, groupPrefix) {
		return given
	}
	return userPrefix + given
}

// scramUsers applies userName, except to users who are stored under the given text.
func (cc *clusterClient) scramUsers(ctx context.Context, given []string) ([]string, error) {
	names := slices.Clone(given)
	for i, name := range names {
		if userName(name) == name {
			continue
		}
		stored, err := cc.adm.DescribeUserSCRAMs(ctx, name)
		if err != nil {
			return nil, err
		}
		if len(stored[name].CredInfos) == 0 {
			names[i] = userName(name)
		}
	}
	return names, nil
}
