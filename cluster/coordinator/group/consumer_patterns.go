package group

import (
	"maps"
	"slices"
	"time"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

// Limits on subscribed patterns. Matching time is proportional to name length times pattern size,
// and every group can have its own patterns.
const (
	maxGroupPatterns  = 100     // distinct patterns per group
	patternStepCost   = 500_000 // budget per event, in instructions times name bytes: a few milliseconds
	patternMinRefresh = 10 * time.Second
)

// resolvedPattern holds the topics that a subscribed pattern matches.
type resolvedPattern struct {
	topics  []string // sorted
	version int64    // Topics.Version at the start of the search
	atMs    int64
}

func (p *resolvedPattern) sorted() *resolvedPattern {
	slices.Sort(p.topics)
	p.topics = slices.Compact(p.topics)
	return p
}

// pattern is a subscribed regular expression. It has no Regexp if it did not compile.
type pattern struct {
	text string
	coordinator.Pattern
}

// compilePattern compiles text. It returns INVALID_REGULAR_EXPRESSION if the pattern is invalid or,
// unlike in Kafka, too expensive.
func compilePattern(text string) (pattern, *protocol.Error) {
	compiled, err := coordinator.CompilePattern(text)
	if err != nil {
		return pattern{}, protocol.Errorf(protocol.InvalidRegularExpression, "SubscribedTopicRegex `%s` is not a valid regular expression: %v.",
			text[:min(len(text), coordinator.MaxPatternBytes)], err)
	}
	return pattern{text, compiled}, nil
}

// patternSearch matches a group's patterns against all topic names, spread over several events.
type patternSearch struct {
	patterns []pattern
	found    [][]string              // by pattern
	next     string                  // topic name at which to resume
	version  int64                   // Topics.Version at the start
	cost     int                     // instructions per byte of a name
	partial  bool                    // some patterns of the group are not refreshed
	maySee   func(topic string) bool // ACL check for the client that started it; nil: allow all
}

// refreshPatterns starts a search if the group has unresolved patterns, or if the resolved patterns
// may be stale. If the search takes more than one event, later heartbeats see its result. As in
// Kafka, it finds only topics visible to the client whose heartbeat started it.
func (s *shard) refreshPatterns(ev *coordinator.Event, g *consumerGroup, client Client) {
	if g.search != nil {
		return
	}
	var missing, all []string
	for _, sub := range g.subscriptions {
		if sub.pattern == "" {
			continue
		}
		all = append(all, sub.pattern)
		if g.patterns[sub.pattern] == nil {
			missing = append(missing, sub.pattern)
		}
	}
	version := s.cfg.Topics.Version()
	since := time.Duration(ev.NowMs()-g.searchedMs) * time.Millisecond
	switch {
	case len(all) == 0:
		return
	case len(missing) > 0:
	case version != g.searchedVersion && since >= patternMinRefresh, since >= s.cfg.Consumer.PatternRefreshInterval:
		missing = all
	default:
		return
	}
	slices.Sort(missing)
	search := &patternSearch{version: version, partial: len(missing) < len(all), maySee: client.MaySee}
	for _, text := range slices.Compact(missing) {
		p, err := compilePattern(text)
		if err != nil { // accepted by another release or by Kafka; it matches nothing here
			s.log.Warn("ignoring an invalid subscription regex of a consumer group", "group", g.id, "err", err)
			p.text = text
		}
		search.cost += p.Size
		search.patterns = append(search.patterns, p)
	}
	search.found = make([][]string, len(search.patterns))
	g.search = search
	s.searchTopics(ev, g)
}

// searchTopics runs one step of g's search, and schedules the next step if topics remain.
func (s *shard) searchTopics(ev *coordinator.Event, g *consumerGroup) {
	search, left := g.search, patternStepCost
	for t := range s.cfg.Topics.TopicsFrom(search.next) {
		if left <= 0 {
			search.next = t.Name
			ev.After(delayBetweenExpirySteps, func(ev *coordinator.Event) {
				if s.groups[g.id] == g && g.search == search {
					s.searchTopics(ev, g)
				}
			})
			return
		}
		left -= search.cost * len(t.Name)
		for i, p := range search.patterns {
			if p.Regexp != nil && p.MatchString(t.Name) && (search.maySee == nil || search.maySee(t.Name)) {
				search.found[i] = append(search.found[i], t.Name)
			}
		}
	}
	g.search = nil
	if err := s.storePatterns(ev, g, search); err != nil {
		s.log.Warn("cannot store the topics that match subscription regexes", "group", g.id, "err", err)
		return // the next heartbeat tries again
	}
	if !search.partial {
		g.searchedMs, g.searchedVersion = ev.NowMs(), search.version
	}
}

// storePatterns persists the result of a search and bumps the group epoch, if the result has changed.
func (s *shard) storePatterns(ev *coordinator.Event, g *consumerGroup, search *patternSearch) error {
	patterns := maps.Clone(g.patterns)
	var records []coordinator.Record
	subscribers := slices.Collect(maps.Values(g.subscriptions))
	for i, p := range search.patterns {
		subscribed := slices.ContainsFunc(subscribers, func(sub *subscription) bool { return sub.pattern == p.text })
		if old := patterns[p.text]; !subscribed || old != nil && slices.Equal(old.topics, search.found[i]) {
			continue
		}
		patterns[p.text] = &resolvedPattern{search.found[i], search.version, ev.NowMs()}
		records = append(records, g.patternRecord(p.text, patterns[p.text]))
	}
	if len(records) == 0 {
		return nil
	}
	hash := hashTopics(s.cfg.Topics, subscribers, patterns)
	return ev.Write(append(records, g.epochRecord(g.epoch+1, hash))...)
}

// checkPattern validates a pattern that a member wants to subscribe to.
func (g *consumerGroup) checkPattern(text string) *protocol.Error {
	if text == "" || g.patterns[text] != nil {
		return nil
	}
	if len(g.patterns) >= maxGroupPatterns {
		return protocol.Errorf(protocol.InvalidRegularExpression, "The group has reached its limit of %d subscribed regular expressions.", maxGroupPatterns)
	}
	_, err := compilePattern(text)
	return err
}
