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

// ErrNoController says that no active controller answered in time.
var ErrNoController = errors.New("membership: no active controller answered in time")

// ToController sends requests to the active controller, wherever it is.
type ToController struct {
	// Local answers on this node, when it has the active controller.
	Local func(req kmsg.Request, done func(kmsg.Response))
	// Active finds the active controller; here is true when it is this node. ok is false while none
	// is known.
	Active func() (node peer.Node, here, ok bool)
	Peers  peer.Client
	Clock  clock.Clock
	// RetryPause is the time between two attempts while an election goes on
	// (controller.quorum.retry.backoff.ms).
	RetryPause time.Duration
}

// watchInterval is how often a request that waits looks whether its controller is still the active
// one. One that was cut off says nothing.
const watchInterval = 500 * time.Millisecond

// The requests of all clients share one connection, in Envelopes. A client chooses the content and the
// timeout of its own, and must not be able to keep that connection closed.
const (
	// maxForwardLosses is how often a forwarded request may lose its connection. It may be the cause: a
	// controller closes the connection at a request that is too long for it.
	maxForwardLosses = 5
	// minForwardWait is how long the connection waits for a response at least. It closes when the wait
	// is over, and the other requests on it are sent again.
	minForwardWait = 5 * time.Second
)

// Send has the active controller answer a request. When the controller moves or its connection is
// lost, the next one is asked, until the timeout. done is called once, on any goroutine, and must
// not block.
func (t *ToController) Send(class string, req kmsg.Request, timeout time.Duration, done func(kmsg.Response, error)) {
	a := &attempts{t: t, class: class, req: req, end: t.Clock.Now().Add(timeout), done: done}
	_, a.forwarded = req.(*kmsg.EnvelopeRequest)
	a.next(0)
}

// attempts is one request on its way.
type attempts struct {
	t     *ToController
	class string
	req   kmsg.Request
	end   time.Time
	done  func(kmsg.Response, error)

	forwarded bool         // it is a client's request
	losses    atomic.Int32 // of the connection

	mu sync.Mutex
	// number is the attempt under way, from 1 on; what comes of an earlier one is too late. -1: it
	// is over.
	number    int
	stopWatch func() // nil if no attempt went to another node
}

// begin makes an attempt the next after the one that has ended, unless that was not the last.
func (a *attempts) begin(ended int) (number int, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.number != ended {
		return 0, false
	}
	a.number++
	return a.number, true
}

// finish ends the request, unless the attempt is not the last.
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

// next asks the active controller after an attempt has ended.
func (a *attempts) next(ended int) {
	number, ok := a.begin(ended)
	if !ok {
		return
	}
	left := a.end.Sub(a.t.Clock.Now())
	node, here, found := a.t.Active()
	switch {
	case left <= 0:
		a.finish(number, nil, ErrNoController)
	case !found:
		a.later(number)
	case here:
		a.t.Local(copyOf(a.req), func(r kmsg.Response) { a.answered(number, r, nil) })
	default:
		if a.forwarded {
			left = max(left, minForwardWait) // watch ends the request in time
		}
		a.t.Peers.Send(node, a.class, copyOf(a.req), left, func(r kmsg.Response, err error) { a.answered(number, r, err) })
		a.watch(number, node)
	}
}

// copyOf lets an attempt have a request of its own: one that was given up may still be under way.
func copyOf(req kmsg.Request) kmsg.Request {
	c := reflect.New(reflect.TypeOf(req).Elem())
	c.Elem().Set(reflect.ValueOf(req).Elem())
	return c.Interface().(kmsg.Request)
}

// later makes the next attempt after a pause, which ends with the time of the request at the latest.
func (a *attempts) later(number int) {
	a.t.Clock.AfterFunc(min(a.t.RetryPause, a.end.Sub(a.t.Clock.Now())), func() { a.next(number) })
}

// watch gives an attempt up when another controller has become the active one, or when the time of a
// forwarded request is over.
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
		if node, here, found := a.t.Active(); found && (here || node != asked) {
			a.next(number)
			return
		}
		a.watch(number, asked)
	})
}

func (a *attempts) answered(number int, r kmsg.Response, err error) {
	switch {
	case errors.Is(err, peer.ErrClosed), errors.Is(err, peer.ErrUnsupported):
		a.finish(number, nil, err)
	case a.forwarded && errors.Is(err, peer.ErrDisconnected) && a.losses.Add(1) >= maxForwardLosses:
		a.finish(number, nil, err)
	case err != nil || codeOf(r) == protocol.NotController:
		a.later(number)
	default:
		a.finish(number, r, nil)
	}
}

// codeOf is the error of a whole answer.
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
	case *kmsg.CreateTopicsResponse:
		if len(r.Topics) > 0 {
			return protocol.ErrorCode(r.Topics[0].ErrorCode)
		}
	}
	return protocol.None
}
