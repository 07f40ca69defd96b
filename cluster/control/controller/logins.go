package controller

import (
	"maps"
	"slices"

	"kserver/cluster/metadata"
)

// neededUsers returns, by SCRAM user, a running node that would lose its connections if that user were removed. A user that all nodes
// share is not needed, because they fall back to the password in their settings.
func (c *Controller) neededUsers(image *metadata.MetadataImage) map[string]int32 {
	users, cluster := map[int32][]string{}, c.observe(image)
	for _, b := range cluster.Brokers {
		users[b.ID] = b.Logins.Users
	}
	for _, m := range cluster.Controllers {
		if m.Logins != nil && (m.ID == c.cfg.NodeID || !m.Down()) {
			users[m.ID] = m.Logins.Users
		}
	}
	needed, all := map[string]int32{}, slices.Collect(maps.Values(users))
	for _, id := range slices.Sorted(maps.Keys(users)) {
		for _, user := range users[id] {
			if slices.ContainsFunc(all, func(others []string) bool { return len(others) > 0 && !slices.Contains(others, user) }) {
				needed[user] = id
			}
		}
	}
	return needed
}
