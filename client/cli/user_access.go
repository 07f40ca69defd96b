package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
)

const superUsersKey = "super.users"

// userAccess is what a cluster attaches to the names of users, apart from their passwords.
type userAccess struct {
	caller string             // the user of this command, or ""
	nodes  map[string][]int32 // the nodes that log in as each user

	// superUsers has the principals of all brokers' super.users, unless superUsersUnknown says why not.
	superUsers        []string
	superUsersUnknown error
	deniesByDefault   bool // all brokers do
	grants
}

// readUserAccess returns only the caller and the nodes, unless withPermissions is set. The rest takes a response from every broker.
func (s *session) readUserAccess(ctx context.Context, withPermissions bool) (_ *userAccess, err error) {
	a := &userAccess{caller: s.user()}
	a.nodes, _, err = s.cluster.nodeUsers(ctx)
	if err != nil || !withPermissions {
		return a, err
	}
	a.superUsersUnknown = a.readAuthorizers(ctx, s.cluster)
	a.grants, err = s.cluster.readGrants(ctx)
	return a, err
}

// whyReserved says why the cluster or its administrators depend on a user. It returns "" for an ordinary user.
func (a *userAccess) whyReserved(name string) string {
	switch {
	case len(a.nodes[name]) > 0:
		return fmt.Sprintf("the nodes %v log in as this user", a.nodes[name])
	case name == a.caller:
		return "you are logged in as this user"
	case slices.Contains(a.superUsers, userPrefix+name):
		return "it is a super user"
	}
	return ""
}

// readAuthorizers sets superUsers and deniesByDefault. It fails unless all brokers tell their super users.
func (a *userAccess) readAuthorizers(ctx context.Context, cc *clusterClient) error {
	m, err := cc.adm.BrokerMetadata(ctx)
	if err != nil {
		return fmt.Errorf("the super users are unknown: %w", err)
	}
	a.deniesByDefault = true
	for _, id := range m.Brokers.NodeIDs() {
		entries, err := cc.describeConfig(ctx, resource{kmsg.ConfigResourceTypeBroker, fmt.Sprint(id)}, superUsersKey, allowEveryoneKey)
		if err != nil {
			return fmt.Errorf("the super users are unknown: %w", err)
		}
		at := slices.IndexFunc(entries, func(e configEntry) bool { return e.Name == superUsersKey })
		if at < 0 || entries[at].Value == nil { // Kafka lists the key, but hides its value
			return fmt.Errorf("broker %d does not tell its super users, as kserver does since 0.10.0", id)
		}
		a.superUsers = append(a.superUsers, strings.Split(*entries[at].Value, ";")...)
		a.deniesByDefault = a.deniesByDefault && configValues(entries)[allowEveryoneKey] == "false"
	}
	return nil
}

// nodeUsers returns, by user, the nodes that log in to other nodes as that user, and the number of all nodes. Only kserver reports them.
func (cc *clusterClient) nodeUsers(ctx context.Context) (nodes map[string][]int32, total int, _ error) {
	status, err := client.DescribeStatus(ctx, cc.cl)
	if errors.Is(err, client.ErrUnsupported) {
		return nil, 0, nil
	}
	if err != nil {
		return nil, 0, err
	}
	nodes = make(map[string][]int32)
	for _, n := range status.Nodes {
		for _, user := range n.Logins.Users {
			nodes[user] = append(nodes[user], n.ID)
		}
	}
	return nodes, len(status.Nodes), nil
}

// grants are ACLs and quotas. They belong to a name, so they outlast the user, and apply to the next user of that name.
type grants struct {
	acls   []aclLine
	quotas []manifestQuota
}

// readGrants returns all ACLs and quotas, sorted.
func (cc *clusterClient) readGrants(ctx context.Context) (g grants, err error) {
	g.acls, err = cc.describeACLs(ctx, new(aclFlags).describe())
	if err != nil && !errors.Is(err, kerr.SecurityDisabled) {
		return g, err
	}
	sortACLs(g.acls)
	g.quotas, err = cc.readQuotas(ctx)
	return g, err
}

// of returns the grants that name a user.
func (g grants) of(name string) (own grants) {
	for _, l := range g.acls {
		if l.Principal == userPrefix+name && name != "*" { // User:* means all users
			own.acls = append(own.acls, l)
		}
	}
	for _, q := range g.quotas {
		if q.Entity.User != nil && *q.Entity.User == name && name != defaultEntity {
			own.quotas = append(own.quotas, q)
		}
	}
	return own
}

// lines returns a description of each ACL, and of the quotas of each entity.
func (g grants) lines() (lines []string) {
	for _, l := range g.acls {
		lines = append(lines, "ACL "+l.String())
	}
	for _, q := range g.quotas {
		lines = append(lines, "quotas of "+q.Entity.String())
	}
	return lines
}
