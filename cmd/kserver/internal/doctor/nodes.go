package doctor

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"kserver/cluster/configs"
	"kserver/cluster/peer"
	"kserver/cluster/transport"
	"kserver/engine/inspect"
	"kserver/engine/vfs"
	"kserver/security/sasl"
)

// nodes checks that this node and the others would accept each other. It connects to the running
// controllers, and otherwise assumes that the other nodes have the same settings.
func nodes(ctx context.Context, b *configs.Broker) (findings []Finding) {
	stored := storedClusterID(b)
	r, err := transport.NewPreflight(b, cmp.Or(stored, b.ClusterID))
	if err != nil {
		return []Finding{{Problem, "certificates", err.Error(), "correct ssl.keystore.* and ssl.truststore.*"}}
	}
	defer r.Close()
	state := r.CertificateState()
	for _, text := range state.Invalid {
		findings = append(findings, Finding{Problem, "expiry", text, "renew it, and replace its file"})
	}
	for _, text := range state.Expiring {
		findings = append(findings, Finding{Warning, "expiry", text, "renew it, or remove it if it is no longer used"})
	}
	for _, text := range state.Warnings {
		const fix = "set ssl.truststore.location to the CA of your clients, and keep its revocation list current"
		findings = append(findings, Finding{Warning, "trust store", text, fix})
	}

	var others []peer.Node
	for _, v := range b.Quorum.Voters {
		if v.ID != b.NodeID {
			others = append(others, peer.Node{ID: v.ID, Host: v.Host, Port: v.Port, Listener: b.Network.ToController})
		}
	}
	for _, a := range b.Quorum.Others {
		others = append(others, peer.Node{ID: -1, Host: a.Host, Port: a.Port, Listener: b.Network.ToController})
	}
	var called []Finding
	var answering []peer.Node
	led := false
	for _, node := range others {
		active, mistake, err := r.CallController(node, dialTimeout)
		if called = append(called, controller(b, node, mistake, err)); err == nil {
			answering, led = append(answering, node), led || active >= 0 && active != b.NodeID
		}
	}
	var between []string // the listeners that other nodes connect to
	if len(called) > 0 {
		between = append(between, b.Network.ToController)
		if b.Roles.Broker {
			between = append(between, b.Network.InterBroker)
		}
	}
	for _, l := range reachedAt(b) {
		if b.Network.Security[l.Name].TLS != nil && l.Host != "" {
			findings = append(findings, certificate(r, l, slices.Contains(between, l.Name)))
		}
	}
	accepted := slices.ContainsFunc(called, func(f Finding) bool { return f.Level == OK })
	for _, listener := range between {
		findings = append(findings, ownLogin(ctx, listener, b.Network.Security[listener])...)
		if principal, known := r.Principal(listener); known && b.Authorizer != nil && !b.Authorizer.Open {
			findings = append(findings, superUser(b, listener, principal, stored == "", accepted))
		}
	}
	brokers := runningBrokers(b, r)
	running := brokers[b.NodeID]
	if !b.Roles.Broker && led {
		running = requestor{r, answering[0]}
	}
	return slices.Concat(findings, called, lostQuorum(b, r, answering, led), differences(ctx, running), slowness(ctx, brokers))
}

// storedClusterID is the cluster id of the log directories, "" if they have none.
func storedClusterID(b *configs.Broker) string {
	for _, dir := range b.Storage.AllDirs() {
		if id := inspect.ClusterID(vfs.OS, dir); id != "" {
			return id
		}
	}
	return ""
}

// reachedAt lists this node's listeners, with the host names that others use for them.
func reachedAt(b *configs.Broker) []configs.Listener {
	all := slices.Clone(b.Network.Advertised)
	if len(b.Network.Controller) > 0 {
		own := b.Network.ControllerAddress
		own.Name = b.Network.ToController
		for _, v := range b.Quorum.Voters {
			if v.ID == b.NodeID {
				own.Host = v.Host
			}
		}
		all = append(all, own)
	}
	return all
}

// controller reports the result of connecting to a controller as this node would.
func controller(b *configs.Broker, node peer.Node, mistake *transport.Misconfiguration, err error) Finding {
	check := "controller " + node.Addr()
	switch {
	case err == nil:
		return ok(check, "reached")
	case mistake == nil:
		return Finding{Warning, check, err.Error(),
			"start that node, open its port in firewalls, or correct the address; a majority of the controllers must be reachable"}
	case errors.Is(err, io.EOF): // also from a proxy whose node is down
		return Finding{Warning, check, "it closes the connection: " + mistake.What, mistake.Fix}
	case errors.Is(err, peer.ErrNotAuthorized) && b.Authorizer != nil && b.Authorizer.Open: // it may be starting
		return Finding{Warning, check, mistake.What, mistake.Fix}
	}
	return Finding{Problem, check, mistake.What + ": " + err.Error(), mistake.Fix}
}

// certificate checks a listener's certificate against its host. Clients have their own trust stores
// and may skip host verification, so a mismatch is a Problem only on listeners between nodes.
func certificate(r *transport.Preflight, l configs.Listener, betweenNodes bool) Finding {
	check := "certificate " + l.Name
	err := r.CheckCertificate(l.Name, l.Host)
	_, otherHost := errors.AsType[x509.HostnameError](err)
	_, untrusted := errors.AsType[x509.UnknownAuthorityError](err)
	level := Warning
	if betweenNodes {
		level = Problem
	}
	switch {
	case err == nil:
		return ok(check, "accepted for "+l.Host)
	case otherHost:
		return Finding{level, check, err.Error(), "put a certificate for " + l.Host +
			" into ssl.keystore.location, or correct the host in advertised.listeners or controller.quorum.voters"}
	case untrusted && !betweenNodes:
		return ok(check, "clients have to trust its CA")
	}
	return Finding{level, check, err.Error(), "replace the certificate in ssl.keystore.location, or add its CA to ssl.truststore.location"}
}

// ownLogin checks that this node's listener would accept the credentials that this node sends to
// others.
func ownLogin(ctx context.Context, listener string, s configs.Security) []Finding {
	if s.Login == nil || s.SASL == nil {
		return nil
	}
	check, name := "login "+listener, s.Login.Name()
	at := slices.IndexFunc(s.SASL.Mechanisms, func(m configs.Mechanism) bool { return m.Name == name })
	if at < 0 {
		return []Finding{{Warning, check, "this node authenticates with " + name + ", but does not accept that mechanism from others",
			"add it to sasl.enabled.mechanisms, or change sasl.mechanism.inter.broker.protocol or sasl.mechanism.controller.protocol"}}
	}
	if name != sasl.Plain {
		return nil
	}
	user := sasl.User(s.Login)
	advice := fmt.Sprintf("set user_%s to the value of password in listener.name.%s.plain.sasl.jaas.config", user, strings.ToLower(listener))
	password, listed := s.SASL.Mechanisms[at].Passwords[user]
	if !listed {
		return []Finding{{Warning, check, "this node authenticates as " + user + ", but does not accept that user from others", advice}}
	}
	if _, message, err := s.Login.Authenticate(ctx, ""); err == nil && !strings.HasSuffix(string(message), "\x00"+password) {
		return []Finding{{Problem, check, "this node authenticates as " + user + " with a different password than it accepts for that user", advice}}
	}
	return nil
}

// superUser checks this node's principal against super.users. An ACL also works, but a new cluster has
// none.
func superUser(b *configs.Broker, listener, principal string, newDisk, accepted bool) Finding {
	check := "principal " + listener
	for _, s := range b.Authorizer.SuperUsers {
		if s.Type+":"+s.Name == principal {
			return ok(check, principal+" is in super.users")
		}
	}
	f := Finding{Warning, check, "this node connects to others as " + principal + ", which is not in super.users",
		"add " + principal + " to super.users on all nodes, unless an ACL allows it ClusterAction on the cluster"}
	switch {
	case accepted && listener == b.Network.ToController:
		return ok(check, principal+" is authorized by the controllers")
	case accepted:
	case len(b.Authorizer.SuperUsers) == 0, newDisk && b.Roles.Controller && listener == b.Network.ToController:
		f.Level, f.Advice = Problem, "add "+principal+" to super.users on all nodes: a new cluster has no ACLs, and cannot form otherwise"
	}
	return f
}
