package diagnose

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/cmd/kserver/internal/probe"
	"kserver/internal/version"
	"kserver/security/clientconfig"
)

const (
	// clusterTime limits all requests to the broker together.
	clusterTime = 5 * time.Second
	// maxListed limits the partitions that are listed for each problem.
	maxListed = 200
)

// writeCluster writes the cluster's state as the local broker sees it. It contacts no other broker.
func writeCluster(ctx context.Context, w io.Writer, b *configs.Broker, client string, environ []string) error {
	ctx, cancel := context.WithTimeout(ctx, clusterTime)
	defer cancel()
	address, opts, err := connection(b, client, environ)
	if err != nil {
		return err
	}
	opts = append(opts, kgo.SeedBrokers(address), kgo.ClientID("kserver"), kgo.SoftwareNameAndVersion("kserver", version.Number),
		kgo.DisableClientMetrics())
	c, err := kgo.NewClient(opts...)
	if err != nil {
		return err
	}
	defer c.Close()
	broker := c.SeedBrokers()[0]
	fmt.Fprintf(w, "connected to %s\n", address)
	for _, question := range []func(context.Context, io.Writer, *kgo.Broker) error{writeMetadata, writeFeatures, writeQuorum} {
		if err := question(ctx, w, broker); err != nil {
			return fmt.Errorf("%s: %w", address, err)
		}
	}
	return nil
}

// connection finds the listener that matches the client properties in file. Without a file it finds a
// listener without authentication.
func connection(b *configs.Broker, file string, environ []string) (address string, opts []kgo.Opt, err error) {
	dialer := &net.Dialer{}
	var client *clientconfig.Connection
	if file != "" {
		if client, err = clientconfig.Load(file, environ); err != nil {
			return "", nil, fmt.Errorf("--command-config: %w", err)
		}
	}
	for _, l := range b.Network.Listeners {
		security := b.Network.Security[l.Name]
		switch {
		case l.Port == 0:
		case client == nil && security.SASL == nil && security.TLS == nil:
			return probe.Local(l), []kgo.Opt{kgo.Dialer(dialer.DialContext)}, nil
		case client == nil && security.SASL == nil && security.TLS.Certificates.ClientAuth != "required":
			// Nothing secret is sent, and the certificate may be for another name.
			config := &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS12}
			address, opts = probe.Local(l), []kgo.Opt{kgo.Dialer((&tls.Dialer{NetDialer: dialer, Config: config}).DialContext)}
		case client != nil && client.Encrypted() == (security.TLS != nil) && (client.Login != nil) == (security.SASL != nil):
			address, opts = probe.Local(l), []kgo.Opt{kgo.Dialer(client.Dial(dialer))}
			if i := slices.IndexFunc(b.Network.Advertised, func(a configs.Listener) bool { return a.Name == l.Name }); i >= 0 && client.Encrypted() && b.Network.Advertised[i].Port > 0 {
				address = b.Network.Advertised[i].Addr() // the name that the certificate is for
			}
			if client.Login != nil {
				opts = append(opts, kgo.SASL(client.Login))
			}
			return address, opts, nil
		}
	}
	switch {
	case address != "":
		return address, opts, nil
	case len(b.Network.Listeners) == 0:
		return "", nil, errors.New("this node is a dedicated controller: run this on a broker")
	case client != nil:
		return "", nil, fmt.Errorf("no listener with a fixed port matches the security.protocol in %s", file)
	}
	return "", nil, errors.New("no listener has a fixed port and accepts clients without authentication: give a client properties file with --command-config")
}

// ask sends a request to the broker and returns the response.
func ask[R kmsg.Response](ctx context.Context, broker *kgo.Broker, request kmsg.Request) (R, error) {
	response, err := broker.Request(ctx, request)
	if err != nil {
		var none R
		return none, err
	}
	return response.(R), nil
}

func writeMetadata(ctx context.Context, w io.Writer, broker *kgo.Broker) error {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = nil // all
	m, err := ask[*kmsg.MetadataResponse](ctx, broker, request)
	if err != nil {
		return err
	}
	id := "unknown"
	if m.ClusterID != nil {
		id = *m.ClusterID
	}
	fmt.Fprintf(w, "cluster     %s\ncontroller  %d\n\nbrokers: %d\n", id, m.ControllerID, len(m.Brokers))
	for _, b := range m.Brokers {
		rack := ""
		if b.Rack != nil {
			rack = ", rack " + *b.Rack
		}
		fmt.Fprintf(w, "  %d  %s:%d%s\n", b.NodeID, b.Host, b.Port, rack)
	}
	var offline, underReplicated []string
	partitions := 0
	for _, topic := range m.Topics {
		name := "?"
		if topic.Topic != nil {
			name = *topic.Topic
		}
		if err := kerr.ErrorForCode(topic.ErrorCode); err != nil {
			fmt.Fprintf(w, "topic %s: %v\n", name, err)
		}
		for _, p := range topic.Partitions {
			partitions++
			line := fmt.Sprintf("  %s-%d  leader %d, epoch %d, replicas %v, in sync %v, offline %v", name, p.Partition, p.Leader, p.LeaderEpoch, p.Replicas, p.ISR, p.OfflineReplicas)
			switch {
			case p.Leader < 0:
				offline = append(offline, line)
			case len(p.ISR) < len(p.Replicas):
				underReplicated = append(underReplicated, line)
			}
		}
	}
	fmt.Fprintf(w, "\ntopics: %d, partitions: %d\n", len(m.Topics), partitions)
	writeSome(w, "offline partitions", offline)
	writeSome(w, "under-replicated partitions", underReplicated)
	return nil
}

func writeSome(w io.Writer, title string, lines []string) {
	fmt.Fprintf(w, "%s: %d\n", title, len(lines))
	for _, line := range lines[:min(len(lines), maxListed)] {
		fmt.Fprintln(w, line)
	}
	if rest := len(lines) - maxListed; rest > 0 {
		fmt.Fprintf(w, "  and %d more\n", rest)
	}
}

func writeFeatures(ctx context.Context, w io.Writer, broker *kgo.Broker) error {
	request := kmsg.NewPtrApiVersionsRequest()
	request.ClientSoftwareName, request.ClientSoftwareVersion = "kserver", version.Number
	v, err := ask[*kmsg.ApiVersionsResponse](ctx, broker, request)
	if err == nil {
		err = kerr.ErrorForCode(v.ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("features: %w", err)
	}
	fmt.Fprintln(w, "\nfeatures")
	for _, f := range v.FinalizedFeatures {
		fmt.Fprintf(w, "  %s  %d\n", f.Name, f.MaxVersionLevel)
	}
	return nil
}

func writeQuorum(ctx context.Context, w io.Writer, broker *kgo.Broker) error {
	request := kmsg.NewPtrDescribeQuorumRequest()
	partition := kmsg.NewDescribeQuorumRequestTopicPartition()
	topic := kmsg.NewDescribeQuorumRequestTopic()
	topic.Topic, topic.Partitions = "__cluster_metadata", []kmsg.DescribeQuorumRequestTopicPartition{partition}
	request.Topics = append(request.Topics, topic)
	q, err := ask[*kmsg.DescribeQuorumResponse](ctx, broker, request)
	if err == nil {
		err = kerr.ErrorForCode(q.ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("controllers: %w", err)
	}
	for _, t := range q.Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return fmt.Errorf("controllers: %w", err)
			}
			fmt.Fprintf(w, "\ncontrollers: leader %d, epoch %d, high watermark %d\n", p.LeaderID, p.LeaderEpoch, p.HighWatermark)
			for _, v := range p.CurrentVoters {
				fmt.Fprintf(w, "  voter %d  at offset %d\n", v.ReplicaID, v.LogEndOffset)
			}
			for _, o := range p.Observers {
				fmt.Fprintf(w, "  observer %d  at offset %d\n", o.ReplicaID, o.LogEndOffset)
			}
		}
	}
	return nil
}
