package observer

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/peer"
)

// A controller that hangs or is cut off closes no connection. The voters replace it long before a
// fetch times out, and the new leader fences the brokers that do not find it within their session
// timeout. So while a fetch is overdue, the observer asks the other controllers who leads. It keeps
// waiting for the fetch, which may only be slow.

const (
	// overduePause is how late a fetch must be, and the time between two questions after that.
	overduePause = 100 * time.Millisecond
	// overdueClass is the class of the connections for these questions.
	overdueClass = "metadata-leader"
)

// watch asks other controllers than the silent one, in turn, from after d until the request with this
// number has ended.
func (o *Observer) watch(request int, silent peer.Node, d time.Duration) {
	o.stopWatch = o.cfg.Clock.AfterFunc(d, func() {
		o.cfg.Executor.Post(func() {
			others := slices.DeleteFunc(slices.Concat(o.cfg.Voters, o.cfg.Bootstrap), func(n peer.Node) bool { return n.Addr() == silent.Addr() })
			if o.closed || request != o.request || len(others) == 0 {
				return
			}
			o.asked++
			o.askForLeader(request, others[o.asked%len(others)])
			o.watch(request, silent, overduePause)
		})
	})
}

// askForLeader gives up a request if a controller knows of a leader that the observer does not.
func (o *Observer) askForLeader(request int, to peer.Node) {
	req := o.fetchRequest()
	req.MaxWaitMillis = 0
	o.cfg.Peers.Send(to, overdueClass, req, o.cfg.Timeout, func(r kmsg.Response, err error) {
		o.cfg.Executor.Post(func() {
			resp, _ := r.(*kmsg.FetchResponse)
			if err != nil || o.closed || request != o.request || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
				return
			}
			if l := resp.Topics[0].Partitions[0].CurrentLeader; l.LeaderID >= 0 && (l.LeaderEpoch > o.epoch || l.LeaderEpoch == o.epoch && !o.hasLeader) {
				o.endRequest()
				o.fetched(to, resp)
			}
		})
	})
}

// endRequest makes whatever still comes of the request under way count for nothing.
func (o *Observer) endRequest() {
	o.request++
	if o.stopWatch != nil {
		o.stopWatch()
	}
}
