package link

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"kserver/cluster/configs"
	"kserver/internal/lazy"
	"kserver/protocol"
	"kserver/protocol/operations"
)

const maxNameBytes = 64

// patterns matches the names that one of its expressions matches as a whole.
type patterns []*regexp.Regexp

func compile(expressions []string) (compiled patterns, _ error) {
	for _, text := range expressions {
		re, err := regexp.Compile(text)
		if err != nil {
			return nil, fmt.Errorf("the pattern %q is not a regular expression such as orders.*: %w", text, err)
		}
		re.Longest()
		compiled = append(compiled, re)
	}
	return compiled, nil
}

func (p patterns) match(name string) bool {
	return slices.ContainsFunc(p, func(re *regexp.Regexp) bool { return slices.Equal(re.FindStringIndex(name), []int{0, len(name)}) })
}

// mayMatchPrefix reports whether a pattern may match a name that begins with prefix.
func (p patterns) mayMatchPrefix(prefix string) bool {
	return slices.ContainsFunc(p, func(re *regexp.Regexp) bool {
		literal, complete := re.LiteralPrefix()
		return strings.HasPrefix(literal, prefix) || (!complete && strings.HasPrefix(prefix, literal))
	})
}

// without returns the patterns that do not match a name.
func (p patterns) without(name string) patterns {
	return slices.DeleteFunc(slices.Clone(p), func(re *regexp.Regexp) bool { return patterns{re}.match(name) })
}

// providerTopics matches the topics with which a cluster is monitored. Their producers never stop, and never move.
var providerTopics = lazy.Regexp(`^(__.*_canary(_state)?|__CruiseControlMetrics|_confluent-(telemetry-)?metrics)$`)

// selection holds the patterns of a link's settings.
type selection struct{ topics, notTopics, groups, notGroups, skipDeleted, forward patterns }

func newSelection(s *operations.LinkSettings) (_ selection, first error) {
	of := func(expressions []string) patterns {
		compiled, err := compile(expressions)
		first = cmp.Or(first, err)
		return compiled
	}
	all := selection{of(s.Topics), of(s.ExcludeTopics), of(s.Groups), of(s.ExcludeGroups), of(s.SkipDeleted), of(s.Forward)}
	return all, first
}

// topic reports whether a topic gets a mirror. A provider's topic needs a pattern that contains its name.
func (s *selection) topic(name string) bool {
	named := slices.ContainsFunc(s.topics, func(re *regexp.Regexp) bool { return strings.Contains(re.String(), name) })
	return s.topics.match(name) && !s.excludes(name) && (named || !providerTopics().MatchString(name))
}

// excludes reports whether the operator does without a topic. A mirror that exists keeps copying.
func (s *selection) excludes(topic string) bool { return s.notTopics.match(topic) }

// forwards reports whether a mirror accepts records. Only the source's registry may write its schemas.
func (s *selection) forwards(topic string) bool {
	return s.forward.match(topic) && topic != protocol.SchemasTopic
}

func (s *selection) group(name string) bool {
	return (len(s.groups) == 0 || s.groups.match(name)) && !s.notGroups.match(name)
}

// skips reports whether a mirror may pass deleted records. Kafka Streams deletes those of its repartition topics as soon
// as it has processed them.
func (s *selection) skips(topic string) bool {
	return s.skipDeleted.match(topic) || repartitionTopic().MatchString(topic)
}

// repartitionTopic also matches the two topics of a foreign-key join, whether that has a name or not.
var repartitionTopic = lazy.Regexp(
	`-(repartition|subscription-(registration|response)-topic|KTABLE-FK-JOIN-SUBSCRIPTION-(REGISTRATION|RESPONSE)-\d+-topic)$`)

// checkSettings finds the mistakes that show without the source.
func checkSettings(name string, s *operations.LinkSettings, now time.Time) error {
	switch {
	case protocol.ValidateTopicName(name) != nil || len(name) > maxNameBytes:
		return fmt.Errorf("the name of a link has up to %d letters, digits, '.', '_' and '-'", maxNameBytes)
	case (len(s.Source) == 0) == (s.SourceConfig == ""):
		return errors.New("a link needs either the source's addresses or a file, whose login goes only to the addresses in it")
	case s.SourceConfig != "" && (s.SourceConfig != filepath.Base(s.SourceConfig) || !filepath.IsLocal(s.SourceConfig)):
		return fmt.Errorf("name the file without a directory: it must be in %s on every broker", configs.LinkDirKey)
	case slices.ContainsFunc(s.Source, func(a string) bool { return strings.Contains(a, "://") && !strings.HasPrefix(a, "PLAINTEXT://") }):
		return errors.New("TLS and SASL need a file on the brokers: see --source-config")
	case len(s.Topics) == 0:
		return errors.New("a link needs a pattern of topics")
	case s.Rate < 0 || s.ReplicationFactor < 0:
		return errors.New("the rate and the replication factor cannot be negative")
	case s.StartMs < 0 || s.StartMs > now.Add(time.Minute).UnixMilli():
		return errors.New("the start time must be in the past")
	}
	_, err := newSelection(s)
	return err
}
