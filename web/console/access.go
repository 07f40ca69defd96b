package console

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"kserver/client"
	"kserver/client/command"
)

// ask runs a command that lists something, and reads the JSON that it prints.
func ask[T any](v *visit, command string, args ...string) ([]T, error) {
	return askCluster[T](v.ctx, v.handler.commands, v.cluster, command, args...)
}

// askCluster is ask for a question that may outlive the visit.
func askCluster[T any](ctx context.Context, commands command.Runner, c *connection, name string, args ...string) (list []T, err error) {
	line := command.Line{Command: strings.Fields(name), Flags: []string{"--output=json"}, Args: args}
	text, err := commands.Run(ctx, command.Target{Client: c.Client, Timeout: viewTimeout}, line, "")
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal([]byte(text), &list); err != nil {
		return nil, fmt.Errorf("what kserver %s prints: %w", name, err)
	}
	return list, nil
}

// accessTabs are the pages about who may do how much.
func accessTabs() []link {
	return []link{{"/users", "Users"}, {"/rules", "Rules"}, {"/quotas", "Quotas"}}
}

// userRow is a user who logs in by SCRAM.
type userRow struct {
	User        string
	Credentials []struct {
		Mechanism  string
		Iterations int32
	}
}

func showUsers(v *visit) (any, error) {
	v.Title, v.Tabs = "Users", accessTabs()
	rows, err := ask[userRow](v, "user list")
	if err != nil {
		return nil, err
	}
	return newList(v.URL, rows, func(r userRow) string { return r.User }, []sorting[userRow]{
		{"name", column{Name: "User"}, func(a, b userRow) int { return strings.Compare(a.User, b.User) }},
		{"", column{Name: "Logs in by"}, nil},
		{"", column{Name: "Change"}, nil},
	}), nil
}

// ruleRow is a rule about who may do what.
type ruleRow struct{ Principal, Host, Permission, Operation, Resource, Name, Pattern string }

// User is the name in the principal.
func (r ruleRow) User() string { return strings.TrimPrefix(r.Principal, "User:") }

// Kind is the resource as the forms call it.
func (r ruleRow) Kind() string { return strings.ReplaceAll(r.Resource, "_", "-") }

func showRules(v *visit) (any, error) {
	v.Title, v.Tabs = "Rules", accessTabs()
	rows, err := ask[ruleRow](v, "acl list")
	if err != nil {
		return nil, err
	}
	by := func(key string, name string, text func(r ruleRow) string) sorting[ruleRow] {
		return sorting[ruleRow]{key, column{Name: name}, func(a, b ruleRow) int { return strings.Compare(text(a), text(b)) }}
	}
	return newList(v.URL, rows, func(r ruleRow) string {
		return strings.Join([]string{r.Principal, r.Name, r.Operation, r.Resource}, " ")
	}, []sorting[ruleRow]{
		by("user", "User", func(r ruleRow) string { return r.Principal }), by("host", "At", func(r ruleRow) string { return r.Host }),
		by("permission", "May", func(r ruleRow) string { return r.Permission + r.Operation }), by("on", "On", func(r ruleRow) string { return r.Resource + r.Name }),
		{"", column{Name: "Change"}, nil},
	}), nil
}

// quotaRow is a quota of somebody.
type quotaRow struct {
	User, ClientID, IP string
	Key, Meaning       string
	Value              float64
}

// Amount is the value as the command line writes it.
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
	owners, err := ask[owner](v, "quota list")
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
	return newList(v.URL, rows, func(r quotaRow) string { return strings.Join([]string{r.User, r.ClientID, r.IP}, " ") }, []sorting[quotaRow]{
		{"user", column{Name: "User"}, func(a, b quotaRow) int { return strings.Compare(a.User, b.User) }},
		{"client", column{Name: "Client id"}, func(a, b quotaRow) int { return strings.Compare(a.ClientID, b.ClientID) }},
		{"ip", column{Name: "Address"}, func(a, b quotaRow) int { return strings.Compare(a.IP, b.IP) }},
		{"quota", column{Name: "Limits"}, func(a, b quotaRow) int { return strings.Compare(a.Key, b.Key) }},
		{"value", column{Name: "At most", Number: true}, func(a, b quotaRow) int { return cmp.Compare(a.Value, b.Value) }},
		{"", column{Name: "Change"}, nil},
	}), nil
}

// transactionRow is a transactional id.
type transactionRow struct {
	ID          string `json:"transactional_id"`
	Coordinator int32
	Producer    int64 `json:"producer_id"`
	State       string
}

// Open tells that the transaction can be aborted.
func (r transactionRow) Open() bool { return r.State == "Ongoing" }

func showTransactions(v *visit) (any, error) {
	v.Title = "Transactions"
	rows, err := ask[transactionRow](v, "transaction list")
	if err != nil {
		return nil, err
	}
	return newList(v.URL, rows, func(r transactionRow) string { return r.ID + " " + r.State }, []sorting[transactionRow]{
		{"id", column{Name: "Transactional id"}, func(a, b transactionRow) int { return strings.Compare(a.ID, b.ID) }},
		{"state", column{Name: "State"}, func(a, b transactionRow) int { return strings.Compare(a.State, b.State) }},
		{"producer", column{Name: "Producer", Number: true}, func(a, b transactionRow) int { return cmp.Compare(a.Producer, b.Producer) }},
		{"coordinator", column{Name: "Coordinator", Number: true}, func(a, b transactionRow) int { return cmp.Compare(a.Coordinator, b.Coordinator) }},
		{"", column{Name: "Change"}, nil},
	}), nil
}

// controllerRow is a node that keeps the cluster's metadata, or follows it.
type controllerRow struct {
	ID   int32
	Host string
	Port uint16
	Role string
	Lag  int64
}

// featureRow is a feature of the cluster.
type featureRow struct {
	Name      string
	Min, Max  int16
	Finalized *int16
}

// nodeTabs are the pages about the nodes of the cluster.
func nodeTabs() []link {
	return []link{{"/brokers", "Brokers"}, {"/node", "This broker"}, {"/controllers", "Controllers"}, {"/features", "Features"}}
}

func showControllers(v *visit) (any, error) {
	v.Title, v.Tabs = "Controllers", nodeTabs()
	return ask[controllerRow](v, "cluster controllers")
}

func showFeatures(v *visit) (any, error) {
	v.Title, v.Tabs = "Features", nodeTabs()
	return ask[featureRow](v, "cluster features")
}
