package doctor

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"kserver/cluster/configs"
	"kserver/cmd/kserver/internal/probe"
)

// dialTimeout bounds the wait for one address.
const dialTimeout = 3 * time.Second

// network checks the listeners and advertised addresses.
func network(ctx context.Context, b *configs.Broker) (findings []Finding) {
	running := runs(ctx, b)
	all := slices.Concat(b.Network.Listeners, b.Network.Controller, b.Metrics.Listeners, b.Console.Listeners, b.Registry.Listeners)
	for _, l := range all {
		findings = append(findings, port(l, running))
	}
	for _, l := range b.Network.Advertised {
		findings = append(findings, advertised(ctx, l, running))
	}
	if b.Metrics.Guarded() {
		findings = append(findings, scrapes(ctx, b))
	}
	return findings
}

// scrapes reports that these settings refuse a scraper without a login, unless the running node already does.
func scrapes(ctx context.Context, b *configs.Broker) Finding {
	const check = "scrapes"
	if !b.Metrics.Logins.Possible(&b.Network, b.Metrics.Listeners) {
		return Finding{Problem, check, "those from other machines are refused, because none could log in", configs.MetricsLoginAdvice}
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	if probe.RefusesAnonymous(ctx, b) {
		return ok(check, "those from other machines need a login, and get status 401 or 403 without one")
	}
	return Finding{Warning, check, "with these settings, those from other machines are refused without a login",
		"give the scraper a user with Describe on the cluster, or add " + configs.AnonymousMetrics + "=true"}
}

// runs reports whether the local broker responds.
func runs(ctx context.Context, b *configs.Broker) bool {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	return probe.Live(ctx, b) == nil
}

// port checks that a listener can be bound, by binding it briefly.
func port(l configs.Listener, running bool) Finding {
	check := "port " + strconv.Itoa(l.Port)
	if l.Port == 0 {
		return ok("port", l.Name+": any free port")
	}
	opened, err := net.Listen("tcp", l.Addr())
	switch {
	case err == nil && opened.Close() == nil:
		return ok(check, "free")
	case errors.Is(err, unix.EADDRINUSE) && running:
		return ok(check, "in use by a running broker")
	case errors.Is(err, unix.EADDRINUSE):
		return Finding{Problem, check, l.Addr() + " is in use", "stop the program that listens there (ss -ltnp), or choose another port"}
	case errors.Is(err, unix.EADDRNOTAVAIL):
		return Finding{Problem, check, "this machine has no address " + l.Host, "choose a local address, or omit the host to listen on all"}
	case errors.Is(err, unix.EACCES):
		return Finding{Problem, check, "ports below 1024 are privileged", "choose a higher port"}
	}
	return Finding{Problem, check, fmt.Sprint(err), ""}
}

// advertised checks that an advertised address is reachable. If the broker is not running, it only
// resolves the name.
func advertised(ctx context.Context, l configs.Listener, running bool) Finding {
	check := "advertised " + l.Name
	if l.Port == 0 {
		return ok(check, "known only when the broker is running")
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	const advice = "clients connect to this address: correct advertised.listeners"
	if !running {
		if _, err := net.DefaultResolver.LookupHost(ctx, l.Host); err != nil {
			return Finding{Problem, check, err.Error(), advice}
		}
		return ok(check, l.Addr()+" resolves; no connection was tried, because the broker is not running")
	}
	if err := dial(ctx, l.Addr()); err != nil {
		return Finding{Problem, check, err.Error(), advice}
	}
	return ok(check, l.Addr()+" is reachable from here")
}

func dial(ctx context.Context, address string) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	return conn.Close()
}
