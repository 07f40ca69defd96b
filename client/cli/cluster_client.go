package cli

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
)

// clusterClient is a command's connection to the cluster. Its methods are the requests that several commands share. They print nothing.
type clusterClient struct {
	conn *connection
	// signals is cancelled by the first termination signal.
	signals context.Context
	watch   *client.Watcher
	lent    *kgo.Client // the client of a Runner's caller, or nil

	// moveRate is the rate of the moves that the command starts, or 0; see throttled.
	moveRate byteRate

	cl     *kgo.Client
	adm    *kadm.Client
	served map[int16]int16 // the highest version of each API that the broker supports; nil until requested
}

// open creates the client and checks that a broker responds. It closes the previous client.
func (cc *clusterClient) open(ctx context.Context, extra ...kgo.Opt) error {
	cl, err := cc.newClient(extra)
	if err != nil {
		return err
	}
	cc.cl, cc.adm = cl, kadm.NewClient(cl)
	cc.adm.SetTimeoutMillis(int32(min(cc.conn.Timeout.Milliseconds(), 1<<30)))
	ping, cancel := context.WithTimeout(ctx, cc.conn.Timeout)
	defer cancel()
	if err := client.Ping(ping, cl); err != nil {
		if reason, ok := client.DialFailure(err); ok && cc.signals.Err() == nil {
			reason = strings.TrimPrefix(reason, cc.conn.Where()+": ") // name a single address once
			return client.Failf(client.ExitUnreachable, "no broker at %s: %s; use -b host:port for another address", cc.conn.Where(), reason)
		}
		return err
	}
	// Drop the seeds that are down. For some requests the client tries only a few brokers, and a node
	// that is down could use up two attempts: as a seed and as a broker.
	up := slices.DeleteFunc(slices.Clone(cc.conn.Bootstrap), cc.watch.IsDown)
	if len(up) == 0 || len(up) == len(cc.conn.Bootstrap) {
		return nil
	}
	cc.conn.Bootstrap = up
	return cl.UpdateSeedBrokers(up...)
}

// newClient closes the previous client and creates a new client. Under a Runner it returns the
// Target's client, or a new client with the Target's options plus the extra options.
func (cc *clusterClient) newClient(extra []kgo.Opt) (*kgo.Client, error) {
	if cc.lent != nil && len(extra) == 0 {
		return cc.lent, nil
	}
	if cc.lent != nil {
		return kgo.NewClient(append(cc.lent.Opts(), extra...)...)
	}
	cfg, err := cc.conn.Config()
	if err != nil {
		return nil, err
	}
	cc.close()
	return kgo.NewClient(append(append(cfg.Options(), kgo.WithHooks(cc.watch)), extra...)...)
}

// close closes the client, unless it belongs to the caller of a Runner.
func (cc *clusterClient) close() {
	if cc.cl == nil || cc.cl == cc.lent {
		return
	}
	client.Close(cc.cl)
	cc.cl = nil
}

// optional shortens the timeout for data that the command does not strictly need, so that time remains
// for the other requests.
func (cc *clusterClient) optional(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, max(cc.conn.Timeout/3, client.MinSilence))
}

// need fails unless the broker supports all the given APIs. The parameter doing describes the
// operation in the error message.
func (cc *clusterClient) need(ctx context.Context, doing string, keys ...kmsg.Key) error {
	if cc.served == nil {
		resp, err := cc.versions(ctx)
		if err != nil {
			return err
		}
		cc.served = make(map[int16]int16, len(resp.ApiKeys))
		for _, k := range resp.ApiKeys {
			cc.served[k.ApiKey] = k.MaxVersion
		}
	}
	for _, key := range keys {
		if _, ok := cc.served[int16(key)]; !ok {
			return client.Failf(client.ExitUnsupported, "%s is not supported by this broker: it lacks the %s API", doing, key.Name())
		}
	}
	return nil
}
