package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/cluster/peer"
	"kserver/protocol"
	"kserver/protocol/operations"
)

const (
	// pointClass gives the rounds of a recovery point their own connection, so that a hold waits behind no other request.
	pointClass   = "recovery-point"
	pointTimeout = 5 * time.Second
)

// askForPoint implements tier.Config.Ask.
func (n *Node) askForPoint(broker int32, what operations.TakePoint, done func(*operations.Obstacle)) {
	respond := func(resp kmsg.Response, err error) { done(obstacleIn(broker, resp, err)) }
	node, ok := n.control.BrokerNode(broker)
	if !ok {
		respond(nil, peer.ErrUnreachable)
		return
	}
	arguments, _ := json.Marshal(what) // plain values always encode
	n.peers.Send(node, pointClass, &protocol.TakePointRequest{Arguments: arguments}, pointTimeout, respond)
}

// obstacleIn returns nil if a broker has done its part of a round.
func obstacleIn(broker int32, resp kmsg.Response, err error) (obstacle *operations.Obstacle) {
	switch r, _ := resp.(*protocol.TakePointResponse); {
	case errors.Is(err, peer.ErrUnsupported):
		return operations.BrokerObstacle(broker, "it runs Apache Kafka")
	case err != nil:
		return operations.BrokerObstacle(broker, "it does not respond")
	case r.ErrorCode != 0 || json.Unmarshal(r.Result, &obstacle) != nil:
		return operations.BrokerObstacle(broker, fmt.Sprint("it refuses the request: ", protocol.ErrorCode(r.ErrorCode)))
	}
	return obstacle
}

// takePoint implements handlers.DataPlane.TakePoint.
func (n *Node) takePoint(what operations.TakePoint) *operations.Obstacle {
	if n.tier == nil {
		return operations.BrokerObstacle(n.cfg.Broker.NodeID, "it has no "+configs.RemoteURL)
	}
	return n.tier.TakePoint(what)
}
