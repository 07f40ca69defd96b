package sim

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
)

func TestMetadataNamesABrokerWhileAllStop(t *testing.T) {
	t.Parallel()
	runStory(t, dedicated, func(w *world, asked *machine) {
		for _, m := range w.withRole(brokerRole) {
			m.leave()
		}
		w.runUntil("all brokers are fenced", func() bool {
			return !slices.ContainsFunc(asked.Requests().Image().Brokers(), func(b *metadata.Broker) bool { return !b.Fenced })
		})
		resp := w.call(asked.id, clientPort, &kmsg.MetadataRequest{Version: 12}).(*kmsg.MetadataResponse)
		if len(resp.Brokers) != 1 || resp.Brokers[0].NodeID != asked.id {
			w.failf("broker %d lists %+v", asked.id, resp.Brokers)
		}
	})
}
