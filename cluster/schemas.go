package cluster

import (
	"kserver/cluster/schemacheck"
	"kserver/cluster/schemalog"
	"kserver/schema/parsers"
	"kserver/schema/store"
)

// schemas holds the parts of the schema registry in a broker. They are idle until startSchemas or their first use.
type schemas struct {
	schemaLog   *schemalog.Log
	schemaStore *store.Store
	validator   *schemacheck.Validator
}

// composeSchemas connects the store of schemas to its topic, and to the validation of records.
func (n *Node) composeSchemas() {
	n.schemaLog = &schemalog.Log{
		NodeID: n.cfg.Broker.NodeID,
		Leader: &schemalog.Leader{Image: n.control.Image, Replicas: n.replicas, Parser: parsers.All, Clock: n.env.Clock},
		Peers:  n.peers, Nodes: n.control.BrokerNode, CreateTopic: n.control.CreateSchemasTopic,
		InTouch: func() bool { return n.control.Unready() == "" },
	}
	n.schemaStore = store.New(store.Config{
		Log: n.schemaLog, Parser: parsers.All, Logger: n.logger,
		MaxBytes: n.cfg.Broker.Registry.MaxBytes, LoadBytes: n.cfg.Broker.Registry.LoadBytes, Constraints: n.schemaConstraints,
	})
	n.schemaLog.MaxIDs = n.schemaStore.MaxIDs
	n.validator = &schemacheck.Validator{Schemas: n.schemaStore, Scope: n.env.Scope}
}

func (n *Node) schemaConstraints() store.Constraints {
	image := n.control.Image()
	return store.Constraints{ReservedID: image.ReservedSchemaID(), LinkGap: image.SchemaGap(), Mirrored: image.MirrorsSchemas()}
}

// startSchemas makes a broker that serves the registry follow its topic, so that it knows the ids that the topic may lose.
func (n *Node) startSchemas() {
	if n.cfg.Broker.Roles.Broker && len(n.cfg.Broker.Registry.Listeners) > 0 {
		n.schemaStore.Start()
	}
}

// Schemas returns the schemas of the cluster. The node must have the broker role, and closes the store.
func (n *Node) Schemas() *store.Store { return n.schemaStore }
