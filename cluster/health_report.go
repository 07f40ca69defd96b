package cluster

import (
	"fmt"
	"slices"
	"strings"

	"kserver/cluster/agreement"
	"kserver/cluster/metadata"
	"kserver/protocol/operations"
)

// nearLimit is the used fraction of a limit from which health warns.
const nearLimit = 0.9

// limit is a limit at which a node refuses everything new of one kind.
type limit struct {
	name, what, advice string
	used               float64 // 1 or more at the limit
}

// limits returns the state of the node's limits. It does not block.
func (n *Node) limits() []limit {
	if !n.composed.Load() {
		return nil
	}
	sessions, partitions := n.shares.LimitsUsed()
	acls := n.control.Controller().ACLLimitUsed(n.control.Image())
	var connections float64
	if n.env.ListenerFull != nil && n.env.ListenerFull() {
		connections = 1
	}
	return []limit{
		{
			name: "groups", what: "groups", advice: "delete unused groups, or raise group.coordinator.max.bytes",
			used: float64(n.groups.Metrics().Bytes.Load()) / float64(n.cfg.Broker.Offsets.MaxBytes),
		},
		{name: "schemas", what: "schemas", advice: "delete subjects, or raise schema.registry.max.bytes", used: n.schemaStore.LimitUsed()},
		{name: "share_sessions", what: "share consumers", advice: "raise group.share.max.share.sessions, or add brokers", used: sessions},
		{name: "share_partitions", what: "share groups", advice: "delete unused ones, or add brokers", used: partitions},
		{name: "acls", what: "ACLs", advice: "delete some, or use prefixed ACLs", used: acls},
		{name: "connections", what: "connections", advice: "raise max.connections or the limit of open files", used: connections},
	}
}

// limitsUsed implements metrics.Sources.Limits.
func (n *Node) limitsUsed(yield func(string, float64) bool) {
	for _, l := range n.limits() {
		if !yield(l.name, l.used) {
			return
		}
	}
}

// healthReport describes authentication, the limits, the links and the clients at this node, for the cluster's health.
func (n *Node) healthReport() operations.Logins {
	r := n.logins.Report()
	for _, l := range n.limits() {
		switch {
		case l.used >= 1:
			r.Warnings = append(r.Warnings, "new "+l.what+" are refused: "+l.advice)
		case l.used >= nearLimit:
			r.Warnings = append(r.Warnings, fmt.Sprintf("it is at %.0f%% of the limit that stops new %s: %s", 100*l.used, l.what, l.advice))
		}
	}
	if n.composed.Load() && n.control.Image().HasOwnFeatures() {
		own := n.control.Image().Configs(metadata.BrokerResource(fmt.Sprint(n.cfg.Broker.NodeID)))
		r.Warnings = append(r.Warnings, n.live.SecretWarnings(own)...)
	}
	r.Warnings = append(r.Warnings, n.linkWarnings()...)
	if n.env.Warnings != nil && n.composed.Load() {
		r.Warnings = slices.Concat(r.Warnings, n.env.Warnings(), n.publisher.Warnings())
	}
	if !n.cfg.Broker.Roles.Broker && n.composed.Load() {
		r.Problems = append(r.Problems, agreement.ControllerProblems(n.control.Image(), n.cfg.Broker)...)
	}
	if n.env.ReportSecurity != nil {
		n.env.ReportSecurity(n.control.Image(), &r)
	}
	return r
}

// linkWarnings describes the problems of links. They leave the cluster healthy: a dead source must not stop a rolling restart.
func (n *Node) linkWarnings() (warnings []string) {
	if !n.composed.Load() {
		return nil
	}
	for _, l := range n.links.Stats() {
		if l.Status != nil && len(l.Status.Problems) > 0 {
			warnings = append(warnings, fmt.Sprintf("link %s needs attention: %s", l.Name, strings.Join(l.Status.Problems, "; ")))
		}
	}
	return warnings
}
