package membership

import (
	"errors"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/peer"
	"kserver/internal/clock"
	"kserver/protocol"
)

// ErrNoController means that no active controller responded before the timeout.
var ErrNoController = errors.New("membership: timed out waiting for the active controller")

// ToController sends requests to the active controller, wherever it is.
type ToController struct {
	// Local handles a request when the active controller is on this node.
	Local func(req kmsg.Request, done func(kmsg.Response))
	// Active returns the active controller. here is true if it is this node, and ok is false while
	// none is known. attempt numbers the attempts of one request, so that a node that can only guess
	// tries each controller in turn.
	Active func(attempt int) (node peer.Node, here, ok bool)
	Peers  peer.Client
	Clock  clock.Clock
	// RetryPause is the backoff between attempts, for example during an election
	// (controller.quorum.retry.backoff.ms).
	RetryPause time.Duration
}

// watchInterval is how often a pending request checks that its controller is still the active
// controller. A controller that is cut off by a network partition never responds.
const watchInterval = 500 * time.Millisecond

// Forwarded requests from all clients share one connection, in Envelope requests. A client controls
// the content and timeout of its request. These limits stop one client from breaking the shared
// connection again and again.
const (
	// maxForwardLosses limits how often a forwarded request may lose its connection. The request
	// itself may be the cause: a controller closes the connection if a request is too large.
	maxForwardLosses = 5
	// minForwardWait is the minimum response timeout on the connection. A timeout closes the
	// connection, and the other requests on it are then sent again.
	minForwardWait = 5 * time.Second
)

// Send sends a request to the active controller. If the controller changes or the connection is lost,
// it retries until the timeout. done is called once, on any goroutine, and must not block.
func (t *ToController) Send(class string, req kmsg.Request, timeout time.Duration, done func(kmsg.Response, error)) {
	a := &attempts{t: t, class: class, req: req, end: t.Clock.Now().Add(timeout), done: done}
	_, a.forwarded = req.(*kmsg.EnvelopeRequest)
	a.next(0)
}

// attempts is the retry state of one request.
type attempts struct {
	t     *ToController
	class string
	req   kmsg.Request
	end   time.Time
	done  func(kmsg.Response, error)

	forwarded bool         // a client's request in an Envelope
	losses    atomic.Int32 // how often its connection was lost

	mu sync.Mutex
	// number is the current attempt, starting at 1, or -1 when the request has finished. Results of
	// earlier attempts are ignored.
	number    int
	stopWatch func() // nil if no attempt went to another node
}

// begin starts the attempt that follows attempt number ended. It returns false if ended is not the
// current attempt.
func (a *attempts) begin(ended int) (number int, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.number != ended {
		return 0, false
	}
	a.number++
	return a.number, true
}

// finish completes the request, if number is the current attempt.
func (a *attempts) finish(number int, resp kmsg.Response, err error) {
	a.mu.Lock()
	last := a.number == number
	if last {
		a.number = -1
		if a.stopWatch != nil {
			a.stopWatch()
		}
	}
	a.mu.Unlock()
	if last {
		a.done(resp, err)
	}
}

// next sends the request to the active controller after attempt number ended is over.
func (a *attempts) next(ended int) {
	number, ok := a.begin(ended)
	if !ok {
		return
	}
	left := a.end.Sub(a.t.Clock.Now())
	node, here, found := a.t.Active(number)
	switch {
	case left <= 0:
		a.finish(number, nil, ErrNoController)
	case !found:
		a.scheduleRetry(number)
	case here:
		a.t.Local(copyOf(a.req), func(r kmsg.Response) { a.onResponse(number, r, nil) })
	default:
		if a.forwarded {
			left = max(left, minForwardWait) // watch still enforces the request's own deadline
		}
		a.t.Peers.Send(node, a.class, copyOf(a.req), left, func(r kmsg.Response, err error) { a.onResponse(number, r, err) })
		a.watch(number, node)
	}
}

// copyOf returns a shallow copy of req for one attempt, because an abandoned attempt may still be in flight.
func copyOf(req kmsg.Request) kmsg.Request {
	c := reflect.New(reflect.TypeOf(req).Elem())
	c.Elem().Set(reflect.ValueOf(req).Elem())
	return c.Interface().(kmsg.Request)
}

// scheduleRetry schedules the next attempt after the backoff, or at the request's deadline if that is sooner.
func (a *attempts) scheduleRetry(number int) {
	a.t.Clock.AfterFunc(min(a.t.RetryPause, a.end.Sub(a.t.Clock.Now())), func() { a.next(number) })
}

// watch abandons an attempt when another controller becomes active, or when a forwarded request
// reaches its deadline.
func (a *attempts) watch(number int, asked peer.Node) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.number != number {
		return
	}
	left := a.end.Sub(a.t.Clock.Now())
	pause, last := watchInterval, a.forwarded && left <= watchInterval
	if last {
		pause = max(left, 0)
	}
	a.stopWatch = a.t.Clock.AfterFunc(pause, func() {
		if last {
			a.finish(number, nil, ErrNoController)
			return
		}
		if node, here, found := a.t.Active(number + 1); found && (here || node != asked) {
			a.next(number)
			return
		}
		a.watch(number, asked)
	})
}

func (a *attempts) onResponse(number int, r kmsg.Response, err error) {
	switch {
	case errors.Is(err, peer.ErrClosed), errors.Is(err, peer.ErrUnsupported):
		a.finish(number, nil, err)
	case a.forwarded && errors.Is(err, peer.ErrDisconnected) && a.losses.Add(1) >= maxForwardLosses:
		a.finish(number, nil, err)
	case err != nil || codeOf(r) == protocol.NotController:
		a.scheduleRetry(number)
	default:
		a.finish(number, r, nil)
	}
}

// codeOf returns the top-level error code of a response; for CreateTopics, that of the first topic.
func codeOf(r kmsg.Response) protocol.ErrorCode {
	switch r := r.(type) {
	case *kmsg.BrokerRegistrationResponse:
		return protocol.ErrorCode(r.ErrorCode)
	case *kmsg.BrokerHeartbeatResponse:
		return protocol.ErrorCode(r.ErrorCode)
	case *kmsg.AlterPartitionResponse:
		return protocol.ErrorCode(r.ErrorCode)
	case *kmsg.AllocateProducerIDsResponse:
		return protocol.ErrorCode(r.ErrorCode)
	case *kmsg.AssignReplicasToDirsResponse:
		return protocol.ErrorCode(r.ErrorCode)
	case *kmsg.EnvelopeResponse:
		return protocol.ErrorCode(r.ErrorCode)
	case *kmsg.DescribeQuorumResponse:
		if len(r.Topics) > 0 && len(r.Topics[0].Partitions) > 0 && r.Topics[0].Partitions[0].ErrorCode == int16(protocol.NotLeaderOrFollower) {
			return protocol.NotController // Kafka's way to say it
		}
		return protocol.ErrorCode(r.ErrorCode)
	case *protocol.LinkNodesResponse:
		return protocol.ErrorCode(r.ErrorCode)
	case *protocol.DescribeStatusResponse:
		return protocol.ErrorCode(r.ErrorCode)
	case *kmsg.CreateTopicsResponse:
		if len(r.Topics) > 0 {
			return protocol.ErrorCode(r.Topics[0].ErrorCode)
		}
	}
	return protocol.None
}
