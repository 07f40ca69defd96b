package control

import (
	"errors"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/peer"
	"kserver/internal/clock"
	"kserver/internal/version"
)

const (
	// probeTimeout limits the total time of a probe, including retries.
	probeTimeout = 2 * time.Second
	// probeBackoff is the backoff before a retry when a node neither responds nor refuses the connection.
	probeBackoff = 10 * time.Millisecond
)

// probe sends ApiVersions to a node. It calls alive if the node responds, gone if the connection is
// refused, and neither if probeTimeout passes first.
func probe(peers peer.Client, clk clock.Clock, node peer.Node, alive, gone func()) {
	repeatProbe(clk, probeBackoff, func(timeout time.Duration, retry func()) {
		req := kmsg.NewPtrApiVersionsRequest()
		req.Version, req.ClientSoftwareName, req.ClientSoftwareVersion = 3, "kserver", version.Number
		peers.Send(node, peer.ProbeClass, req, timeout, func(_ kmsg.Response, err error) {
			switch {
			case err == nil:
				alive()
			case errors.Is(err, syscall.ECONNREFUSED):
				gone()
			default:
				retry()
			}
		})
	})
}

// repeatProbe calls attempt with the time that is left of probeTimeout, and again after a backoff whenever it calls retry. One attempt
// is not enough: a process that is being killed still accepts connections for a moment, then resets them.
func repeatProbe(clk clock.Clock, maxBackoff time.Duration, attempt func(timeout time.Duration, retry func())) {
	end, backoff := clk.Now().Add(probeTimeout), clock.Backoff{Min: probeBackoff, Max: maxBackoff}
	var try func()
	retry := func() {
		if delay := backoff.Next(); clk.Now().Add(delay).Before(end) {
			clk.AfterFunc(delay, try)
		}
	}
	try = func() { attempt(end.Sub(clk.Now()), retry) }
	try()
}
