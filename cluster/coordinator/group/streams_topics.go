package group

import (
	"maps"
	"slices"
	"strings"

	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/group/streams"
	"kserver/protocol"
)

// internalTopics tracks the creation of a streams group's missing internal topics.
type internalTopics struct {
	creating bool
	refused  map[string]string // error message by topic name
	retryMs  int64             // earliest time of the next attempt
}

// maxCreatedAtOnce limits the topics that a group creates in one attempt. A later heartbeat starts
// the next attempt.
const maxCreatedAtOnce = 200

// missingTopics starts a creation attempt and returns its topics. It returns nil during the retry
// backoff, and until topicsCreated has ended the previous attempt.
func (g *streamsGroup) missingTopics(nowMs int64) []streams.InternalTopic {
	if len(g.plan.Missing) == 0 || g.internal.creating || nowMs < g.internal.retryMs {
		return nil
	}
	g.internal.creating = true
	return g.plan.Missing[:min(len(g.plan.Missing), maxCreatedAtOnce)]
}

// createTopics creates a group's internal topics concurrently and reports the results to its shard.
func (c *Coordinator) createTopics(id string, topics []streams.InternalTopic, client Client) {
	refused := make([]string, len(topics))
	all := newGather(len(topics), func() {
		c.resume(c.PartitionFor(id), func(ev *coordinator.Event, s *shard) {
			s.topicsCreated(ev, id, topics, refused)
		}, func(protocol.ErrorCode) {}) // the next coordinator makes its own attempt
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

// topicsCreated ends a creation attempt. After a failure, the next attempt waits for two heartbeat
// intervals, and responses report the reason to the members.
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
		s.log.Warn("cannot create the internal topics of a streams group", "group", id, "topics", n, "why", g.creationErrors())
	}
}

// creationErrors returns the suffix of the status about missing topics: the creation errors of the first
// few topics.
func (g *streamsGroup) creationErrors() string {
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
