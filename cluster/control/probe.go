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
	end := clk.Now().Add(probeTimeout)
	var send func()
	send = func() {
		req := kmsg.NewPtrApiVersionsRequest()
		req.Version, req.ClientSoftwareName, req.ClientSoftwareVersion = 3, "kserver", version.Number
		peers.Send(node, peer.ProbeClass, req, end.Sub(clk.Now()), func(_ kmsg.Response, err error) {
			switch {
			case err == nil:
				alive()
			case errors.Is(err, syscall.ECONNREFUSED):
				gone()
			case clk.Now().Add(probeBackoff).Before(end):
				// A process that is being killed still accepts connections for a moment, then resets them.
				clk.AfterFunc(probeBackoff, send)
			}
		})
	}
	send()
}
