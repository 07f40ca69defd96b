package handlers

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/cluster/control/controller"
	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/security/acl"
)

// The BROKER_LOGGER resource (KIP-412). kserver has only the root logger. As in Kafka, a node changes its
// own level without the controller, and the change lasts until the process exits.

const rootLogger = "root"

// logLevels are Kafka's levels. TRACE logs no more than DEBUG, and FATAL logs nothing.
var logLevels = map[string]slog.Level{
	"TRACE": slog.LevelDebug - 4, "DEBUG": slog.LevelDebug, "INFO": slog.LevelInfo, "WARN": slog.LevelWarn, "ERROR": slog.LevelError,
	"FATAL": slog.LevelError + 4,
}

// describeLoggers returns the level of each logger.
func describeLoggers(b *Broker) []configs.Entry {
	if b.LogLevel == nil {
		return nil
	}
	value := b.LogLevel.Level().String()
	for name, level := range logLevels {
		if level == b.LogLevel.Level() {
			value = name
		}
	}
	return []configs.Entry{{Name: rootLogger, Value: &value, Source: configs.SourceBrokerLogger}}
}

// alterLoggers validates and applies the entries of a well-formed BROKER_LOGGER resource.
func (r *Request) alterLoggers(b *Broker, resource *alteredResource, validateOnly bool) *protocol.Error {
	if r.enclosed != nil {
		return protocol.Errorf(protocol.InvalidRequest, "Node %s runs a release that cannot change its log level.", resource.name)
	}
	if err := checkNodeName(resource.name, b.Configs.NodeID, "Unexpected node id. Expected %d, but received %s"); err != nil {
		return err
	}
	for _, e := range resource.entries {
		if err := e.checkLogger(b); err != nil {
			return err
		}
	}
	if len(resource.entries) > 0 && !validateOnly {
		name := *resource.entries[0].value // the only valid entry sets the root logger
		// The line is written under the more verbose of the two levels.
		b.LogLevel.Set(min(b.LogLevel.Level(), logLevels[name]))
		b.Logger.Warn("log level changed", "to", name, "client", r.Client.Principal)
		b.LogLevel.Set(logLevels[name])
	}
	return nil
}

func (e alteredEntry) checkLogger(b *Broker) *protocol.Error {
	switch op := controller.ConfigOp(e.op); {
	case op == controller.ConfigAppend, op == controller.ConfigSubtract:
		return protocol.Errorf(protocol.InvalidRequest, "%s operation is not allowed for the BROKER_LOGGER resource", op)
	case op == controller.ConfigDelete && e.name == rootLogger:
		return protocol.Errorf(protocol.InvalidRequest, "Removing the log level of the root logger is not allowed")
	case e.name != rootLogger || b.LogLevel == nil:
		return protocol.Errorf(protocol.InvalidConfig, "Logger %s does not exist!", e.name)
	}
	if _, ok := logLevels[*e.value]; !ok {
		return protocol.Errorf(protocol.InvalidConfig,
			"Cannot set the log level of %s to %s as it is not a supported log level. Valid log levels are %s",
			e.name, *e.value, strings.Join(slices.Sorted(maps.Keys(logLevels)), ", "))
	}
	return nil
}

// takeLoggers handles the BROKER_LOGGER resources of a request that is otherwise for the active
// controller. It removes them from req and from r.Body, and Reply adds their results. If no resource is
// left, it responds and returns true.
func (r *Request) takeLoggers(b *Broker, request kmsg.Request) (done bool) {
	req, ok := request.(*kmsg.IncrementalAlterConfigsRequest)
	isLogger := func(e kmsg.IncrementalAlterConfigsRequestResource) bool {
		return metadata.ResourceType(e.ResourceType) == metadata.ResourceBrokerLogger
	}
	if !ok || !slices.ContainsFunc(req.Resources, isLogger) {
		return false
	}
	own := *req
	own.Resources = slices.DeleteFunc(slices.Clone(req.Resources), func(e kmsg.IncrementalAlterConfigsRequestResource) bool {
		return !isLogger(e)
	})
	req.Resources = slices.DeleteFunc(req.Resources, isLogger)
	r.Body = req.AppendTo(nil)

	if b.Audit != nil {
		r.auditChange(b.Audit, &own)
	}
	resources := incrementallyAltered(&own)
	times := count(resources, (*alteredResource).resource)
	denied := r.checkSettings(acl.AlterConfigs, metadata.ResourceBrokerLogger, "")
	for i := range resources {
		one := &resources[i]
		if one.err = cmp.Or(one.check(b.Configs.NodeID, times), denied); one.err == nil {
			one.err = r.alterLoggers(b, one, req.ValidateOnly)
		}
	}
	results := incrementalAlterResponse(resources).(*kmsg.IncrementalAlterConfigsResponse)
	if audit := r.access.changed; audit != nil {
		r.access.changed = nil // the controller audits the other resources
		audit(results)
	}
	r.editResponse(func(response kmsg.Response) {
		resp := response.(*kmsg.IncrementalAlterConfigsResponse)
		resp.Resources = append(resp.Resources, results.Resources...)
	})
	if len(req.Resources) == 0 {
		r.Reply(req.ResponseKind())
	}
	return len(req.Resources) == 0
}
