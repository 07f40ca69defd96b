package cli

import (
	"context"
	"time"

	"kserver/client"
	"kserver/internal/health"
	"kserver/protocol/operations"
)

// slownessWait limits the time that a command spends on remarks about slowness.
const slownessWait = 2 * time.Second

// findSlowness asks the brokers that are up why clients may find them slow. It never fails a command.
func findSlowness(s *session, status *operations.Status) (found []health.Slowness, unchecked []string) {
	if status.Reduced || s.cluster.cl == nil { // the status says itself that it is incomplete
		return nil, nil
	}
	var brokers []int32
	for _, n := range status.Nodes {
		if n.AsBroker == operations.RoleUp {
			brokers = append(brokers, n.ID)
		}
	}
	ctx, cancel := context.WithTimeout(s.signals, min(slownessWait, s.conn.Timeout))
	defer cancel()
	u, _ := client.DescribeUsage(ctx, s.cluster.cl, brokers, operations.DescribeUsage{View: operations.ViewBrokers})
	return u.Slowness(), u.Unchecked() // the latter has the errors
}

// noteSkew says if the traffic is uneven, which the balancer's state does not show.
func noteSkew(s *session, status *operations.Status) {
	found, _ := findSlowness(s, status)
	for _, f := range found {
		if f.Cause == health.Skewed {
			s.out.note("%s", f.Text)
		}
	}
}
