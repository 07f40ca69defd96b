package console

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"kserver/client"
	"kserver/client/command"
	"kserver/internal/lag"
)

// query runs a command that lists something, and parses its JSON output.
func query[T any](v *visit, command string, args ...string) ([]T, error) {
	return queryCluster[T](v.ctx, v.handler.commands, v.cluster, command, args...)
}

// queryCluster is like query, for a request that may outlive the visit.
func queryCluster[T any](ctx context.Context, commands command.Runner, c *connection, name string, args ...string) (list []T, err error) {
	line := command.Line{Command: strings.Fields(name), Flags: []string{"--output=json"}, Args: args}
	text, err := commands.Run(ctx, command.Target{Client: c.Client, Timeout: viewTimeout}, line, "")
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal([]byte(text), &list); err != nil {
		return nil, fmt.Errorf("cannot parse the output of kserver %s: %w", name, err)
	}
	return list, nil
}

// accessTabs returns the tabs of the pages about users, ACLs and quotas.
func accessTabs() []link {
	return []link{{"/users", "Users"}, {"/rules", "ACLs"}, {"/quotas", "Quotas"}}
}

// userRow is a SCRAM user.
type userRow struct {
	User        string
	Credentials []struct {
		Mechanism  string
		Iterations int32
	}
}

func showUsers(v *visit) (any, error) {
	v.Title, v.Tabs = "Users", accessTabs()
	rows, err := query[userRow](v, "user list")
	if err != nil {
		return nil, err
	}
	return newList(v.URL, rows, func(r userRow) string { return r.User }, []sorting[userRow]{
		{"name", column{Name: "User"}, func(a, b userRow) int { return strings.Compare(a.User, b.User) }},
		{"", column{Name: "Mechanisms"}, nil},
		{"", column{Name: "Change"}, nil},
	}), nil
}

// aclRow is one ACL.
type aclRow struct{ Principal, Host, Permission, Operation, Resource, Name, Pattern string }

// User returns the principal's name, or the principal if the commands would take that name for none, or for another principal.
func (r aclRow) User() string {
	if name := strings.TrimPrefix(r.Principal, userPrefix); name != "" && !strings.HasPrefix(name, userPrefix) {
		return name
	}
	return r.Principal
}

// Kind returns the resource type as the forms spell it.
func (r aclRow) Kind() string { return strings.ReplaceAll(r.Resource, "_", "-") }

func showACLs(v *visit) (any, error) {
	v.Title, v.Tabs = "ACLs", accessTabs()
	rows, err := query[aclRow](v, "acl list")
	if errors.Is(err, kerr.SecurityDisabled) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	by := func(key string, name string, text func(r aclRow) string) sorting[aclRow] {
		return sorting[aclRow]{key, column{Name: name}, func(a, b aclRow) int { return strings.Compare(text(a), text(b)) }}
	}
	return newList(v.URL, rows, func(r aclRow) string {
		return strings.Join([]string{r.Principal, r.Name, r.Operation, r.Resource}, " ")
	}, []sorting[aclRow]{
		by("user", "User", func(r aclRow) string { return r.Principal }), by("host", "Host", func(r aclRow) string { return r.Host }),
		by("permission", "Operation", func(r aclRow) string { return r.Permission + r.Operation }),
		by("on", "Resource", func(r aclRow) string { return r.Resource + r.Name }),
		{"", column{Name: "Change"}, nil},
	}), nil
}

// quotaRow is one quota of an entity.
type quotaRow struct {
	User, ClientID, IP string
	Key, Meaning       string
	Value              float64
}

// Amount returns the value as the command line formats it.
func (r quotaRow) Amount() string { return strconv.FormatFloat(r.Value, 'f', -1, 64) }

func showQuotas(v *visit) (any, error) {
	v.Title, v.Tabs = "Quotas", accessTabs()
	type owner struct {
		Entity struct {
			User     string
			ClientID string `json:"client_id"`
			IP       string
		}
		Quotas map[string]float64
	}
	owners, err := query[owner](v, "quota list")
	if err != nil {
		return nil, err
	}
	var rows []quotaRow
	for _, o := range owners {
		for _, q := range client.Quotas {
			if value, ok := o.Quotas[q.Key]; ok {
				rows = append(rows, quotaRow{o.Entity.User, o.Entity.ClientID, o.Entity.IP, q.Key, q.Meaning, value})
			}
		}
	}
	return newList(v.URL, rows, func(r quotaRow) string { return strings.Join([]string{r.User, r.ClientID, r.IP}, " ") },
		[]sorting[quotaRow]{
			{"user", column{Name: "User"}, func(a, b quotaRow) int { return strings.Compare(a.User, b.User) }},
			{"client", column{Name: "Client id"}, func(a, b quotaRow) int { return strings.Compare(a.ClientID, b.ClientID) }},
			{"ip", column{Name: "IP address"}, func(a, b quotaRow) int { return strings.Compare(a.IP, b.IP) }},
			{"quota", column{Name: "Quota"}, func(a, b quotaRow) int { return strings.Compare(a.Key, b.Key) }},
			{"value", column{Name: "Limit", Number: true}, func(a, b quotaRow) int { return cmp.Compare(a.Value, b.Value) }},
			{"", column{Name: "Change"}, nil},
		}), nil
}

// transactionRow is a transactional id.
type transactionRow struct {
	ID          string `json:"transactional_id"`
	Coordinator int32
	Producer    int64 `json:"producer_id"`
	State       string
	StartMs     *int64 `json:"start_ms"`
	Partitions  []lag.TopicPartition
}

// Age returns for how long the transaction has been open, or a negative value.
func (r transactionRow) Age() time.Duration {
	if r.StartMs == nil {
		return lag.Unknown
	}
	return max(0, time.Since(time.UnixMilli(*r.StartMs)))
}

// Open reports whether the transaction is ongoing, and so can be aborted.
func (r transactionRow) Open() bool { return r.State == "Ongoing" }

func showTransactions(v *visit) (any, error) {
	v.Title = "Transactions"
	rows, err := query[transactionRow](v, "transaction list")
	if err != nil {
		return nil, err
	}
	return newList(v.URL, rows, func(r transactionRow) string { return r.ID + " " + r.State }, []sorting[transactionRow]{
		{"id", column{Name: "Transactional id"}, func(a, b transactionRow) int { return strings.Compare(a.ID, b.ID) }},
		{"state", column{Name: "State"}, func(a, b transactionRow) int { return strings.Compare(a.State, b.State) }},
		{"age", column{Name: "Open for", Number: true}, func(a, b transactionRow) int { return cmp.Compare(a.Age(), b.Age()) }},
		{"", column{Name: "Partitions"}, nil},
		{"producer", column{Name: "Producer id", Number: true},
			func(a, b transactionRow) int { return cmp.Compare(a.Producer, b.Producer) }},
		{"coordinator", column{Name: "Coordinator", Number: true},
			func(a, b transactionRow) int { return cmp.Compare(a.Coordinator, b.Coordinator) }},
		{"", column{Name: "Change"}, nil},
	}), nil
}

// controllerRow is a voter or observer of the metadata quorum.
type controllerRow struct {
	ID   int32
	Host string
	Port uint16
	Role string
	Lag  int64
	Down bool
}

// featureRow is a feature of the cluster.
type featureRow struct {
	Name      string
	Min, Max  int16
	Finalized *int16
}

// nodeTabs returns the tabs of the pages about nodes.
func nodeTabs() []link {
	return []link{
		{"/brokers", "Brokers"}, {"/cluster/metrics", "Cluster metrics"}, {"/node", "This broker"},
		{"/controllers", "Controllers"}, {"/features", "Features"},
	}
}

func showControllers(v *visit) (any, error) {
	v.Title, v.Tabs = "Controllers", nodeTabs()
	return query[controllerRow](v, "cluster controllers")
}

func showFeatures(v *visit) (any, error) {
	v.Title, v.Tabs = "Features", nodeTabs()
	return query[featureRow](v, "cluster features")
}
