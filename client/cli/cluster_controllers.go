package cli

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/internal/health"
)

// controllerLine describes a member of the metadata quorum. Lag is in records, -1 if the leader does
// not know it, as for a member that is down.
type controllerLine struct {
	ID        int32  `json:"id"`
	Host      string `json:"host"`
	Port      uint16 `json:"port"`
	Role      string `json:"role"`
	Lag       int64  `json:"lag"`
	Down      bool   `json:"down"`
	Directory string `json:"directory"`

	directory [16]byte
	listener  string
}

// The roles of controllers.
const (
	roleLeader   = "leader"
	roleVoter    = "voter"
	roleFollower = "follower"
	roleBroker   = "broker" // an observer without the controller role
)

// isVoter reports whether the node is a voter of the metadata quorum.
func (c controllerLine) isVoter() bool { return c.Role == roleLeader || c.Role == roleVoter }

// controllers returns the voters and observers of the metadata quorum.
func (cc *clusterClient) controllers(ctx context.Context) ([]controllerLine, error) {
	req := kmsg.NewPtrDescribeQuorumRequest()
	t := kmsg.NewDescribeQuorumRequestTopic()
	t.Topic = "__cluster_metadata"
	t.Partitions = append(t.Partitions, kmsg.NewDescribeQuorumRequestTopicPartition())
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, cc.cl)
	if err != nil {
		return nil, err
	}
	if err := brokerError("the controllers", resp.ErrorCode, resp.ErrorMessage); err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, client.Failf(client.ExitFailed, "the broker's response does not describe the metadata quorum")
	}
	p := &resp.Topics[0].Partitions[0]
	if err := brokerError("the controllers", p.ErrorCode, p.ErrorMessage); err != nil {
		return nil, err
	}
	return controllerLines(resp), nil
}

// controllerLines lists the members in a response that has no error.
func controllerLines(resp *kmsg.DescribeQuorumResponse) (list []controllerLine) {
	p := &resp.Topics[0].Partitions[0]
	add := func(r kmsg.DescribeQuorumResponseTopicPartitionReplicaState, role string) {
		c := controllerLine{ID: r.ReplicaID, Role: role, Lag: -1, directory: r.ReplicaDirectoryID}
		if r.ReplicaDirectoryID != [16]byte{} {
			c.Directory = base64.RawURLEncoding.EncodeToString(r.ReplicaDirectoryID[:])
		}
		c.Down = role != roleLeader && health.Member(resp, r).Down()
		if r.LogEndOffset >= 0 && !c.Down {
			c.Lag = max(0, p.HighWatermark-r.LogEndOffset)
		}
		for _, n := range resp.Nodes {
			if n.NodeID == c.ID && len(n.Listeners) > 0 {
				c.listener, c.Host, c.Port = n.Listeners[0].Name, n.Listeners[0].Host, n.Listeners[0].Port
			}
		}
		list = append(list, c)
	}
	for _, v := range p.CurrentVoters {
		role := roleVoter
		if v.ReplicaID == p.LeaderID {
			role = roleLeader
		}
		add(v, role)
	}
	for _, o := range client.CurrentObservers(p) {
		add(o, roleFollower)
		if last := &list[len(list)-1]; last.Host == "" {
			last.Role = roleBroker
		}
	}
	return list
}

func newControllersCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "controllers",
		Short: "Show the controller quorum: leader, voters and observers",
		Args:  exactly(),
	}
	cmd.RunE = c.admin(nil, func(ctx context.Context, s *session, _ []string) error {
		list, err := s.cluster.controllers(ctx)
		if err != nil {
			return err
		}
		return s.out.show(orEmpty(list), func(w io.Writer) error {
			rows := make([][]string, len(list))
			for i, c := range list {
				lag := fmt.Sprint(c.Lag)
				if c.Down {
					lag = "down"
				} else if c.Lag < 0 {
					lag = ""
				}
				rows[i] = []string{fmt.Sprint(c.ID), c.Host, fmt.Sprint(c.Port), c.Role, lag, c.Directory}
			}
			return Table(w, "ID HOST PORT ROLE LAG DIRECTORY", rows)
		})
	})
	return cmd
}

func newAddCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "add NODE",
		Short: "Add a running controller to the quorum as a voter",
		Long: "Add a running controller to the quorum as a voter. It must already be an observer of this cluster: its\n" +
			"controller.quorum.bootstrap.servers lists the cluster's controllers. A quorum of three voters tolerates the loss of one\n" +
			"voter, and a quorum of five the loss of two.",
		Example: "  kserver cluster add 2 --dry-run\n  kserver cluster add 2",
		Args:    exactly("node ID"),
	}
	var id int32
	dryRun := dryRunFlag(cmd)
	cmd.RunE = c.admin(nodeArgument(&id), func(ctx context.Context, s *session, _ []string) error {
		if err := s.cluster.need(ctx, "adding a controller", kmsg.AddRaftVoter); err != nil {
			return err
		}
		at, err := findController(ctx, s.cluster, id)
		if err != nil {
			return err
		}
		warnOfLoneControllers(ctx, s)
		if *dryRun {
			return s.out.showDryRun(planAdd(ctx, s.cluster, at))
		}
		if at.Role != roleFollower {
			return showNodeAs(s.out, id, "has a vote already", "is already a voter")
		}
		req := kmsg.NewPtrAddRaftVoterRequest()
		req.VoterID, req.VoterDirectoryID, req.TimeoutMillis = id, at.directory, 10000
		req.Listeners = []kmsg.AddRaftVoterRequestListener{{Name: at.listener, Host: at.Host, Port: at.Port}}
		err = untilReady(ctx, func() error {
			resp, err := req.RequestWith(ctx, s.cluster.cl)
			if err != nil {
				return err
			}
			return brokerError(fmt.Sprint("node ", id), resp.ErrorCode, resp.ErrorMessage)
		})
		if err != nil {
			return err
		}
		return showNodeAs(s.out, id, "has a vote", "is now a voter")
	})
	return cmd
}

func newRemoveCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "remove NODE",
		Short: "Remove a stopped node from the cluster permanently",
		Long: "Remove a node from the cluster permanently: remove it from the quorum's voters, and unregister it as a broker.\n" +
			"First move its partitions to other brokers with kserver cluster drain, and stop the node. kserver cluster\n" +
			"decommission does all of this.",
		Example: "  kserver cluster drain 3\n  kserver cluster remove 3 --dry-run\n  kserver cluster remove 3",
		Args:    exactly("node ID"),
	}
	var id int32
	keepVoter := cmd.Flags().Bool("keep-voter", false, "only unregister the broker and keep the voter, for a node that is now a dedicated controller")
	dryRun := dryRunFlag(cmd)
	cmd.RunE = c.admin(nodeArgument(&id), func(ctx context.Context, s *session, _ []string) error {
		m, err := s.cluster.adm.Metadata(ctx)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(m.Brokers, func(b kadm.BrokerDetail) bool { return b.NodeID == id }) {
			return client.Failf(client.ExitFailed, "node %d is still running: stop it first", id)
		}
		if n := len(replicasOn(m.Topics, id)); n > 0 {
			return client.Failf(client.ExitFailed, "node %d has replicas of %s: reassign them with kserver cluster drain %d", id, count(n, "partition"), id)
		}
		if *dryRun {
			return s.out.showDryRun(planRemove(ctx, s.cluster, id, *keepVoter))
		}
		removed := false
		if !*keepVoter {
			if removed, err = s.cluster.removeVoter(ctx, id); err != nil {
				return err
			}
		}
		err = s.cluster.unregister(ctx, id)
		if *keepVoter && (err == nil || errors.Is(err, kerr.BrokerIDNotRegistered)) {
			return showNode(s.out, id, "is not registered as a broker")
		}
		if errors.Is(err, kerr.BrokerIDNotRegistered) {
			if !removed {
				return noSuchNode(id)
			}
			err = nil // a dedicated controller is not registered as a broker
		}
		if err != nil {
			return err
		}
		return showNode(s.out, id, "is no longer part of the cluster")
	})
	return cmd
}

// unregister removes the registration of a broker, and the state of the node.
func (cc *clusterClient) unregister(ctx context.Context, id int32) error {
	req := kmsg.NewPtrUnregisterBrokerRequest()
	req.BrokerID = id
	resp, err := req.RequestWith(ctx, cc.cl)
	if err != nil {
		return err
	}
	return brokerError(fmt.Sprint("node ", id), resp.ErrorCode, resp.ErrorMessage)
}

// removeVoter removes a node from the quorum's voters, if it is one.
func (cc *clusterClient) removeVoter(ctx context.Context, id int32) (removed bool, err error) {
	list, err := cc.controllers(ctx)
	if err != nil {
		return false, err
	}
	at := slices.IndexFunc(list, func(c controllerLine) bool { return c.ID == id && c.isVoter() })
	if at < 0 {
		return false, nil
	}
	if err := cc.need(ctx, "removing a controller", kmsg.RemoveRaftVoter); err != nil {
		return false, err
	}
	req := kmsg.NewPtrRemoveRaftVoterRequest()
	req.VoterID, req.VoterDirectoryID = id, list[at].directory
	return true, untilReady(ctx, func() error {
		resp, err := req.RequestWith(ctx, cc.cl)
		if err != nil {
			return err
		}
		return brokerError(fmt.Sprint("node ", id), resp.ErrorCode, resp.ErrorMessage)
	})
}

// findController finds a controller by its node ID.
func findController(ctx context.Context, cc *clusterClient, id int32) (controllerLine, error) {
	list, err := cc.controllers(ctx)
	if err != nil {
		return controllerLine{}, err
	}
	for _, c := range list {
		if c.ID == id && c.Role != roleBroker {
			return c, nil
		}
	}
	return controllerLine{}, client.Failf(client.ExitNotFound, "node %d is not a controller of this cluster: start it with controller in process.roles and "+
		"controller.quorum.bootstrap.servers set to the cluster's controllers", id)
}

// retryPause is the backoff between two attempts of untilReady.
const retryPause = 200 * time.Millisecond

// untilReady retries a request that the controller refuses temporarily, because another change is in
// progress or a node is catching up.
func untilReady(ctx context.Context, try func() error) error {
	for attempt := 0; ; attempt++ {
		err := try()
		if !errors.Is(err, kerr.RequestTimedOut) || attempt == 25 {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(retryPause):
		}
	}
}

// showNode prints the result of a command for a node.
func showNode(out *output, id int32, done string) error { return showNodeAs(out, id, done, done) }

// showNodeAs is like showNode, but has separate wording for the text output. The JSON output keeps the
// value of done, because scripts may depend on it.
func showNodeAs(out *output, id int32, done, text string) error {
	result := struct {
		ID   int32  `json:"id"`
		Done string `json:"done"`
	}{id, done}
	return out.show(result, func(w io.Writer) error {
		_, err := fmt.Fprintf(w, "node %d %s\n", id, text)
		return err
	})
}

// nodeArgument parses a node ID.
func nodeArgument(id *int32) func([]string) error {
	return func(args []string) error {
		n, err := strconv.ParseInt(args[0], 10, 32)
		if err != nil || n < 0 {
			return client.Usagef("%q is not a node ID: give the node's node.id", args[0])
		}
		*id = int32(n)
		return nil
	}
}
