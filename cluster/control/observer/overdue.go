package observer

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/peer"
)

// A controller that hangs or is cut off by a network partition does not close its connections. The
// voters replace it long before a fetch times out, and the new leader fences the brokers that do not
// find the new leader within their session timeout. So while a fetch is overdue, the observer asks the
// other controllers for the current leader. It also keeps waiting for the fetch, which may only be
// slow.

const (
	// overdueBackoff is how late a fetch must be before the first leader probe, and the interval between probes.
	overdueBackoff = 100 * time.Millisecond
	// overdueClass is the peer connection class for leader probes.
	overdueClass = "metadata-leader"
)

// watch probes the controllers in turn, except the controller silent. It starts after d, and stops
// when the request in flight has ended.
func (o *Observer) watch(silent peer.Node, d time.Duration) {
	o.overdue.Reset(d, func() {
		others := slices.DeleteFunc(slices.Concat(o.cfg.Voters, o.cfg.Bootstrap), func(n peer.Node) bool { return n.Addr() == silent.Addr() })
		if o.closed || len(others) == 0 {
			return
		}
		o.asked++
		o.askForLeader(o.request, others[o.asked%len(others)])
		o.watch(silent, overdueBackoff)
	})
}

// askForLeader sends one leader probe. It abandons the request if the response names a leader that is
// new to the observer.
func (o *Observer) askForLeader(request int, to peer.Node) {
	req := o.fetchRequest()
	req.MaxWaitMillis = 0
	o.cfg.Peers.Send(to, overdueClass, req, o.cfg.Timeout, func(r kmsg.Response, err error) {
		o.cfg.Executor.Post(func() {
			resp, _ := r.(*kmsg.FetchResponse)
			if err != nil || o.closed || request != o.request || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
				return
			}
			if o.otherGeneration(to, resp) {
				return
			}
			if l := resp.Topics[0].Partitions[0].CurrentLeader; l.LeaderID >= 0 && (l.LeaderEpoch > o.epoch || l.LeaderEpoch == o.epoch && !o.hasLeader) {
				o.endRequest()
				o.onFetch(to, resp)
			}
		})
	})
}

// endRequest ends the request in flight, so that any later response to it is ignored.
func (o *Observer) endRequest() {
	o.request++
	o.overdue.Stop()
}
