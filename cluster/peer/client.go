package peer

import (
	"errors"
	"net"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Node is where another broker or controller is reached.
type Node struct {
	// ID is negative where any node of the cluster will do.
	ID   int32
	Host string
	Port int32
	// Listener names the listener that the node is reached by, and so how the connection is protected.
	Listener string
}

// Addr is host:port.
func (n Node) Addr() string { return net.JoinHostPort(n.Host, strconv.Itoa(int(n.Port))) }

// Client sends requests to other nodes. Any goroutine may call it.
type Client interface {
	// Send sends req to a node and calls done once, with the response or an error, on another
	// goroutine; done must not block. Until then req belongs to the client.
	//
	// The version is the newest that the other node knows, and at most the one set in req: the
	// newest that the caller fills in. class separates connections: requests of one class to one
	// node are answered in order, and one that takes long holds up no other class.
	//
	// Errors: ErrUnreachable, ErrDisconnected, ErrTimeout, ErrUnsupported, ErrBusy, ErrClosed.
	Send(to Node, class string, req kmsg.Request, timeout time.Duration, done func(kmsg.Response, error))
	// Close fails what is under way and returns when no done runs any more.
	Close()
}

var (
	// ErrUnreachable says that there is no connection to the node: the request was not sent.
	ErrUnreachable = errors.New("peer: cannot reach the node")
	// ErrDisconnected says that the connection closed before the answer came: the node may have
	// done what the request asks for.
	ErrDisconnected = errors.New("peer: the connection closed before the answer")
	// ErrTimeout says that no answer came in time: the node may have done, or still do, what the
	// request asks for.
	ErrTimeout = errors.New("peer: no answer in time")
	// ErrUnsupported says that the node does not know the request, or no version that the caller
	// does.
	ErrUnsupported = errors.New("peer: the node does not know the request")
	// ErrBusy says that too many requests of this class wait for the node: the request was not
	// sent.
	ErrBusy = errors.New("peer: too many requests wait for the node")
	// ErrClosed says that the client was closed.
	ErrClosed = errors.New("peer: closed")
)
