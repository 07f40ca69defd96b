package group

import (
	"maps"
	"slices"
	"strings"

	"kserver/cluster/coordinator"
	"kserver/cluster/group/streams"
	"kserver/protocol"
)

// internalTopics is what becomes of the internal topics that a streams group lacks.
type internalTopics struct {
	creating bool
	refused  map[string]string // why topics could not be created, by name
	retryMs  int64             // no new attempt before
}

// maxCreatedAtOnce bounds the topics that a group has created at the same time. The next heartbeat asks for more.
const maxCreatedAtOnce = 200

// missingTopics gives the internal topics to create now. Each attempt has to end, with topicsCreated, before the next.
func (g *streamsGroup) missingTopics(nowMs int64) []streams.InternalTopic {
	if len(g.plan.Missing) == 0 || g.internal.creating || nowMs < g.internal.retryMs {
		return nil
	}
	g.internal.creating = true
	return g.plan.Missing[:min(len(g.plan.Missing), maxCreatedAtOnce)]
}

// createTopics creates the internal topics of a group, all at the same time, and tells its shard what came of it.
func (c *Coordinator) createTopics(id string, topics []streams.InternalTopic, client Client) {
	refused := make([]string, len(topics))
	all := newGather(len(topics), func() {
		c.resume(c.PartitionFor(id), func(ev *coordinator.Event, s *shard) {
			s.topicsCreated(ev, id, topics, refused)
		}, func(protocol.ErrorCode) {}) // the next coordinator looks for itself
	})
	for i, t := range topics {
		if client.MayCreate != nil && !client.MayCreate(t.Name) {
			refused[i] = "Unauthorized to CREATE"
			all.done()
			continue
		}
		c.cfg.Streams.CreateTopic(t, func(err error) {
			if err != nil {
				refused[i] = err.Error()
			}
			all.done()
		})
	}
}

// topicsCreated ends an attempt to create topics. After a failure the members are told the reason for two heartbeats,
// and then there is another attempt.
func (s *shard) topicsCreated(ev *coordinator.Event, id string, topics []streams.InternalTopic, refused []string) {
	g, ok := s.groups[id].(*streamsGroup)
	if !ok {
		return
	}
	g.internal = internalTopics{refused: make(map[string]string)}
	for i, why := range refused {
		if why != "" {
			g.internal.refused[topics[i].Name] = why
		}
	}
	if n := len(g.internal.refused); n > 0 {
		g.internal.retryMs = ev.NowMs() + 2*s.cfg.Times(KindStreams, id).Heartbeat.Milliseconds()
		s.log.Warn("internal topics of a streams group not created", "group", id, "topics", n, "why", g.refusals())
	}
}

// refusals is the end of a status about missing topics: why the first of them could not be created.
func (g *streamsGroup) refusals() string {
	const shown = 3
	var why []string
	for _, name := range slices.Sorted(maps.Keys(g.internal.refused)) {
		why = append(why, name+" ("+g.internal.refused[name]+")")
	}
	switch {
	case len(why) == 0:
		return ""
	case len(why) > shown:
		why = append(why[:shown], "and more")
	}
	return "; Creation failed: " + strings.Join(why, ", ") + "."
}
