package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/protocol/operations"
)

func newClusterCommand(environ []string) *cobra.Command {
	cmd := parent(&cobra.Command{
		Use:     "cluster",
		Short:   "Show, add and remove the nodes of the cluster",
		Example: "  kserver cluster\n  kserver cluster health\n  kserver cluster add 2\n  kserver cluster log-dirs\n  kserver cluster -b kafka-1:9092 --output json",
	})
	c := newConnection(cmd, environ)
	c.outputFlag(cmd)
	cmd.RunE = c.admin(nil, func(ctx context.Context, s *session, _ []string) error { return showOverview(ctx, s) })
	cmd.AddCommand(newHealthCommand(c), newFeaturesCommand(c), newAPIsCommand(c), newLogDirsCommand(c),
		newControllersCommand(c), newAddCommand(c), newBalanceCommand(c), newMaintenanceCommand(c),
		newDecommissionCommand(c), newDrainCommand(c), newRemoveCommand(c))
	return cmd
}

// clusterOverview is the output of kserver cluster.
type clusterOverview struct {
	ID string `json:"id"`
	// Controller is the ID of the active controller, -1 if there is none. If the cluster does not tell this
	// user, ControllerUnknown is set, and Controller is a broker that accepts requests for the controller.
	Controller        int32        `json:"controller"`
	ControllerUnknown bool         `json:"controller_unknown,omitempty"`
	Brokers           []brokerLine `json:"brokers"`
	Topics            int          `json:"topics"` // including internal topics
	Partitions        int          `json:"partitions"`
	// UnderReplicated, Leaderless and OnFullDisk count partitions.
	UnderReplicated int `json:"under_replicated"`
	Leaderless      int `json:"leaderless"`
	OnFullDisk      int `json:"on_full_disk"`
	// SingleReplica counts the partitions with one replica, if the cluster has several brokers.
	SingleReplica int `json:"single_replica"`
	// Repairs lists the replicas that are damaged or being fetched again.
	Repairs operations.List[operations.Repair] `json:"repairs,omitzero"`
}

type brokerLine struct {
	ID         int32                 `json:"id"`
	Host       string                `json:"host"`
	Port       int32                 `json:"port"`
	Rack       string                `json:"rack,omitempty"`
	Leads      int                   `json:"leads"` // partitions
	Replicas   int                   `json:"replicas"`
	Controller bool                  `json:"controller"`
	Status     operations.RoleStatus `json:"status"`
	State      operations.NodeState  `json:"state"`
}

func showOverview(ctx context.Context, s *session) error {
	m, err := s.cluster.adm.Metadata(ctx)
	if err != nil {
		return err
	}
	status, err := client.Overview(ctx, s.cluster.cl, m)
	if err != nil {
		return err
	}
	o := newClusterOverview(m, status)
	for _, n := range s.cluster.onFullDisks(ctx) {
		o.OnFullDisk += n
	}
	return s.out.show(o, o.print)
}

func newClusterOverview(m kadm.Metadata, status *operations.Status) *clusterOverview {
	o := &clusterOverview{
		ID: m.Cluster, Controller: status.Controller, Brokers: []brokerLine{}, Topics: len(m.Topics),
		UnderReplicated: status.Health.UnderReplicated.Total, Leaderless: status.Health.Offline.Total, Repairs: status.Repairs,
	}
	if status.Controller == operations.NoController && status.QuorumUnknown {
		o.Controller, o.ControllerUnknown = m.Controller, true
	}
	for _, n := range status.Nodes {
		if n.Broker {
			o.Brokers = append(o.Brokers, brokerLine{
				ID: n.ID, Host: n.Host, Port: n.Port, Rack: n.Rack, Leads: n.Leaders, Replicas: n.Replicas,
				Controller: n.ID == o.Controller, Status: n.AsBroker, State: n.State,
			})
		}
	}
	for _, t := range m.Topics {
		o.Partitions += len(t.Partitions)
		for _, p := range t.Partitions {
			if len(p.Replicas) == 1 && len(o.Brokers) > 1 {
				o.SingleReplica++
			}
		}
	}
	return o
}

func (o *clusterOverview) print(w io.Writer) error {
	var risks []string
	if o.SingleReplica > 0 {
		risks = append(risks, fmt.Sprintf("%d with a single replica", o.SingleReplica))
	}
	if o.Repairs.Total > 0 {
		risks = append(risks, fmt.Sprintf("damaged replicas: %d", o.Repairs.Total))
	}
	controller := fmt.Sprint("node ", o.Controller)
	switch {
	case o.ControllerUnknown:
		controller = "unknown (it needs the Describe permission on the cluster)"
	case o.Controller == operations.NoController:
		controller, risks = "none", append(risks, "may be out of date without a controller")
	case slices.ContainsFunc(o.Brokers, func(b brokerLine) bool { return b.Controller }):
		controller = fmt.Sprint("broker ", o.Controller)
	}
	health := topicLine{UnderReplicated: o.UnderReplicated, Leaderless: o.Leaderless, OnFullDisk: o.OnFullDisk}.health(risks...)
	if _, err := fmt.Fprintf(w, "cluster     %s\ncontroller  %s\ntopics      %d\npartitions  %d (%s)\n\n",
		cmp.Or(o.ID, "-"), controller, o.Topics, o.Partitions, health); err != nil {
		return err
	}
	rows := make([][]string, len(o.Brokers))
	for i, b := range o.Brokers {
		port, status := "", string(b.Status)
		if b.Host != "" {
			port = fmt.Sprint(b.Port)
		}
		if b.State != operations.InService {
			status += ", " + string(b.State)
		}
		rows[i] = []string{fmt.Sprint(b.ID), b.Host, port, b.Rack, fmt.Sprint(b.Leads), fmt.Sprint(b.Replicas), status}
	}
	if err := Table(w, "BROKER HOST PORT RACK LEADS REPLICAS STATUS", rows); err != nil {
		return err
	}
	if err := printRepairs(w, o.Repairs.Items); err != nil || o.SingleReplica == 0 {
		return err
	}
	_, err := fmt.Fprintf(w, "\nwarning: a partition with a single replica is offline while its broker is down, and lost with its disk.\n"+
		"To add replicas: kserver topic alter --all --replicas %d\n", min(len(o.Brokers), 3))
	return err
}

// printRepairs prints a table of the damaged replicas, if there are any.
func printRepairs(w io.Writer, repairs []operations.Repair) error {
	if len(repairs) == 0 {
		return nil
	}
	rows := make([][]string, len(repairs))
	for i, r := range repairs {
		state := "waiting: " + r.Waiting
		if r.Waiting == "" {
			state = fmt.Sprintf("copying: %d%%", 100*r.CopiedBytes/max(1, r.TotalBytes))
		}
		rows[i] = []string{r.Topic, fmt.Sprint(r.Index), fmt.Sprint(r.Broker), state}
	}
	if _, err := fmt.Fprintln(w); err != nil {
		return err
	}
	return Table(w, "TOPIC PARTITION BROKER REPAIR", rows)
}

// versions asks a broker for its APIs and features.
func (cc *clusterClient) versions(ctx context.Context) (*kmsg.ApiVersionsResponse, error) {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = client.ID, client.SoftwareVersion
	resp, err := req.RequestWith(ctx, cc.cl)
	if err != nil {
		return nil, err
	}
	return resp, brokerError("the broker's API versions", resp.ErrorCode, nil)
}

func newAPIsCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "apis",
		Short: "Show the APIs and API versions that a broker supports",
		Args:  exactly(),
	}
	cmd.RunE = c.admin(nil, func(ctx context.Context, s *session, _ []string) error {
		resp, err := s.cluster.versions(ctx)
		if err != nil {
			return err
		}
		type apiLine struct {
			Key  int16  `json:"key"`
			Name string `json:"name"`
			Min  int16  `json:"min"`
			Max  int16  `json:"max"`
		}
		list := []apiLine{}
		for _, k := range resp.ApiKeys {
			list = append(list, apiLine{k.ApiKey, apiName(k.ApiKey), k.MinVersion, k.MaxVersion})
		}
		slices.SortFunc(list, func(a, b apiLine) int { return cmp.Compare(a.Key, b.Key) })
		return s.out.show(list, func(w io.Writer) error {
			rows := make([][]string, len(list))
			for i, k := range list {
				rows[i] = []string{fmt.Sprint(k.Key), k.Name, fmt.Sprint(k.Min), fmt.Sprint(k.Max)}
			}
			return Table(w, "KEY API MIN MAX", rows)
		})
	})
	return cmd
}
