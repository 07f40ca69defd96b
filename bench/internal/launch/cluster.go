package launch

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cmd/kbench/wire"
	"kserver/internal/testkit/testport"
)

// The listeners of a node.
const (
	ForClients     = "PLAINTEXT://{host}:{port}"
	ForControllers = "CONTROLLER://{host}:{controller}"
)

// NodeCommand returns the template for one of n nodes, with the same settings for kserver and Kafka. For Kafka, {binary} is
// bench/peers/kafka.sh. Further settings have the form key=value, and replace earlier ones.
func NodeCommand(kafka bool, n int, settings ...string) string {
	command, separator := "{binary}", " --override "
	if kafka {
		command, separator = "env CLUSTER_ID=AAAAAAAAAAAAAAAAAAAAAQ {binary} run {dir} {port}", " "
	}
	replicas := min(n, 3)
	return strings.Join(slices.Concat([]string{
		command, "node.id={node}", "controller.quorum.voters={voters}", "controller.listener.names=CONTROLLER",
		"listeners=" + ForClients + "," + ForControllers, "log.dirs={dir}/data", fmt.Sprint("min.insync.replicas=", replicas/2+1),
		fmt.Sprint("default.replication.factor=", replicas), fmt.Sprint("offsets.topic.replication.factor=", replicas),
	}, settings), separator)
}

// Nodes returns the nodes 1 to n of a cluster, each with a directory below s.Dir. {node} in s.Host is replaced. Without s.Port, they get
// free ports. Otherwise each controller uses the port after its broker's, and nodes on the same host use consecutive pairs of ports.
func (s *Spec) Nodes(n int) ([]Spec, error) {
	nodes, voters := slices.Repeat([]Spec{*s}, n), make([]string, n)
	for i := range nodes {
		node, id := &nodes[i], strconv.Itoa(i+1)
		node.Node, node.Dir, node.Host = i+1, filepath.Join(s.Dir, id), strings.ReplaceAll(s.Host, "{node}", id)
		if node.Host == s.Host {
			node.Port += 2 * i
		}
		if node.Controller = node.Port + 1; s.Port == 0 {
			if err := FreePorts(&node.Port, &node.Controller); err != nil {
				return nil, err
			}
		}
		voters[i] = node.Voter()
	}
	for i := range nodes {
		nodes[i].Voters = strings.Join(voters, ",")
	}
	return nodes, nil
}

// Voter is the node's entry in controller.quorum.voters.
func (s *Spec) Voter() string { return fmt.Sprintf("%d@%s:%d", s.Node, s.host(), s.Controller) }

// FreePorts sets each of ports to a port that stays reserved until this process ends.
func FreePorts(ports ...*int) (err error) {
	for _, port := range ports {
		if *port, err = testport.Port(); err != nil {
			return err
		}
	}
	return nil
}

// StartTogether starts programs as the children of one shell, because kbench measures a single process tree. They share the log of the
// first. After SIGTERM, the shell exits last.
func StartTogether(specs []Spec) (*Process, error) {
	script, words := "trap wait TERM;", []string{}
	for _, s := range specs {
		args, err := s.Args()
		if err != nil {
			return nil, err
		}
		script += fmt.Sprintf(` "${@:%d:%d}" &`, len(words)+1, len(args))
		words = append(words, args...)
	}
	return start(append([]string{"bash", "-c", script + " wait", "cluster"}, words...), specs[0].Log)
}

// AwaitBrokers waits until n brokers have joined the cluster at addr. Until then, it refuses topics with n replicas.
func (p *Process) AwaitBrokers(ctx context.Context, addr string, n int, timeout time.Duration) error {
	return p.Until(ctx, timeout, func() error {
		time.Sleep(100 * time.Millisecond)
		conn, err := wire.Dial(ctx, addr, "bench", dialTimeout)
		if err != nil {
			return err
		}
		resp, err := conn.Do(kmsg.NewPtrMetadataRequest(), dialTimeout)
		if err == nil && len(resp.(*kmsg.MetadataResponse).Brokers) < n {
			err = fmt.Errorf("fewer than %d brokers have joined the cluster", n)
		}
		return errors.Join(err, conn.Close())
	})
}
