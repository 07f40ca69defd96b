package broker

import (
	"context"
	"errors"
	"path/filepath"
	"strconv"
	"sync"

	"kserver/internal/testkit/testport"
)

// The values of process.roles for dedicated nodes.
const roleBroker, roleController = "broker", "controller"

// StartCluster starts a cluster of nodes 1 to size, each both broker and controller, in separate
// directories under spec.Dir. It returns the nodes in id order once all of them respond.
func StartCluster(ctx context.Context, spec Spec, size int) ([]*Broker, error) {
	return startNodes(ctx, spec, size, "", nil)
}

// StartControllers is like StartCluster for dedicated controllers. Addr returns their controller
// listener.
func StartControllers(ctx context.Context, spec Spec, size int) ([]*Broker, error) {
	return startNodes(ctx, spec, size, roleController, nil)
}

// StartBrokers starts dedicated brokers for running controllers, each in a separate rack. Broker ids
// follow the controller ids.
func StartBrokers(ctx context.Context, spec Spec, size int, controllers []*Broker) ([]*Broker, error) {
	return startNodes(ctx, spec, size, roleBroker, controllers)
}

// AddBrokers starts dedicated brokers without a rack for a cluster that StartCluster has started.
func AddBrokers(ctx context.Context, spec Spec, size int, cluster []*Broker) ([]*Broker, error) {
	spec.noRacks = true
	return StartBrokers(ctx, spec, size, cluster)
}

func startNodes(ctx context.Context, spec Spec, size int, role string, controllers []*Broker) ([]*Broker, error) {
	nodes := make([]*Broker, size)
	for i := range nodes {
		b := &Broker{spec: spec, id: len(controllers) + i + 1, role: role}
		b.spec.Dir = filepath.Join(spec.Dir, strconv.Itoa(b.id))
		var errs [3]error
		b.port, errs[0] = testport.Port()
		switch role {
		case roleBroker:
		case roleController:
			b.controller = b.port
		default:
			b.controller, errs[1] = testport.Port()
		}
		errs[2] = b.findPorts()
		if err := errors.Join(errs[:]...); err != nil {
			return nil, err
		}
		nodes[i] = b
	}
	if role != roleBroker {
		controllers = nodes
	}
	errs := make([]error, size)
	var starting sync.WaitGroup
	for i, b := range nodes {
		b.voters = controllers
		// A node responds only after it has found other nodes, so all must start concurrently.
		starting.Go(func() { errs[i] = b.begin(ctx) })
	}
	starting.Wait()
	if err := errors.Join(errs...); err != nil {
		return nil, errors.Join(err, KillAll(nodes))
	}
	return nodes, nil
}

// KillAll kills the nodes that are still running.
func KillAll(nodes []*Broker) error {
	var errs []error
	for _, b := range nodes {
		if b.Running() {
			errs = append(errs, b.Kill())
		}
	}
	return errors.Join(errs...)
}
