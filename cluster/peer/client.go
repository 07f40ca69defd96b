package peer

import (
	"errors"
	"net"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Node is the id and address of another broker or controller.
type Node struct {
	// ID is negative if any node of the cluster is acceptable.
	ID   int32
	Host string
	Port int32
	// Listener is the name of the node's listener, which determines the security protocol.
	Listener string
}

// Addr is host:port.
func (n Node) Addr() string { return net.JoinHostPort(n.Host, strconv.Itoa(int(n.Port))) }

// Client sends requests to other nodes. Any goroutine may call it.
type Client interface {
	// Send sends req to a node and calls done once, on another goroutine, with the response or an
	// error. The client owns req until then. While done runs, the class gets no other response from
	// that node and Close waits, so done must not block unless the caller has the class to itself.
	// A *BufferedRequest has its response read into reused memory.
	//
	// The request uses the newest version that the node supports, up to the version set in req. Each
	// class has its own connection: requests of one class to one node get their responses in order,
	// and a slow request does not delay other classes.
	//
	// Errors: ErrUnreachable, ErrDisconnected, ErrTimeout, ErrUnsupported, ErrBusy, ErrClosed, protocol.ErrLongString.
	Send(to Node, class string, req kmsg.Request, timeout time.Duration, done func(kmsg.Response, error))
	// Close fails all pending requests and waits for their callbacks to return.
	Close()
}

// ProbeClass is the class of the requests that find out whether a node responds. No other request delays them.
const ProbeClass = "probe"

// Pool is a Client with the methods that only a node's failure detector needs.
type Pool interface {
	Client
	// Abandon closes the connections to a node, and fails the pending requests of all classes. Later requests connect again.
	Abandon(to Node)
	// Connect opens a TCP connection and closes it again, which needs no credentials. It calls done once, on another goroutine.
	Connect(to Node, timeout time.Duration, done func(error))
}

var (
	// ErrUnreachable means that the node could not be reached. The request was not sent.
	ErrUnreachable = errors.New("peer: cannot reach the node")
	// ErrDisconnected means that the connection closed before the response arrived. The node may have
	// executed the request.
	ErrDisconnected = errors.New("peer: the connection closed before the response")
	// ErrTimeout means that no response arrived in time. The node may have executed the request, or
	// may still do so.
	ErrTimeout = errors.New("peer: request timed out")
	// ErrUnsupported means that the node supports no version of the request that the caller can use.
	ErrUnsupported = errors.New("peer: the node does not support the request")
	// ErrBusy means that too many requests of this class are pending for the node. The request was not sent.
	ErrBusy = errors.New("peer: too many pending requests for the node")
	// ErrClosed means that the client was closed.
	ErrClosed = errors.New("peer: closed")
)
