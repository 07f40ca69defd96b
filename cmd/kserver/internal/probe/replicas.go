package probe

import (
	"context"
	"errors"
	"net"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
)

// maxMetrics limits the size of the metrics response that is read, in bytes.
const maxMetrics = 64 << 20

// SingleReplicas returns the number of partitions with one replica, or 0 if the cluster has only one
// broker. It reads the metrics. Without metrics.listeners it uses a listener without TLS and
// authentication, and counts the topics that are visible there.
func SingleReplicas(ctx context.Context, b *configs.Broker) (int, error) {
	if text, err := Get(ctx, b, "/metrics", maxMetrics); err == nil {
		_, rest, _ := strings.Cut(string(text), "\nkserver_controller_single_replica_partitions ")
		value, _, _ := strings.Cut(rest, "\n")
		return strconv.Atoi(value)
	}
	for _, l := range b.Network.Listeners {
		if s := b.Network.Security[l.Name]; b.Roles.Broker && l.Port > 0 && s.TLS == nil && s.SASL == nil {
			return askSingleReplicas(ctx, Local(l))
		}
	}
	return 0, errors.New("no address to connect to: set metrics.listeners")
}

func askSingleReplicas(ctx context.Context, address string) (single int, err error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.Dialer(new(net.Dialer).DialContext), kgo.DisableClientMetrics())
	if err != nil {
		return 0, err
	}
	defer client.Close()
	response, err := client.SeedBrokers()[0].Request(ctx, kmsg.NewPtrMetadataRequest())
	if err != nil {
		return 0, err
	}
	m, brokers := response.(*kmsg.MetadataResponse), map[int32]bool{}
	for _, b := range m.Brokers {
		brokers[b.NodeID] = true
	}
	for _, t := range m.Topics {
		for _, p := range t.Partitions {
			if len(p.Replicas) == 1 {
				brokers[p.Replicas[0]] = true // count this broker even if it is down
				single++
			}
		}
	}
	if len(brokers) < 2 {
		return 0, nil
	}
	return single, nil
}
