package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol/operations"
)

// allBrokers is the resource that holds the topic policy.
var allBrokers = resource{kind: kmsg.ConfigResourceTypeBroker}

// protection is the value of topic.policy.protected, with the topics that this user may describe.
type protection struct {
	patterns []string
	topics   []string // sorted
}

func (cc *clusterClient) readProtection(ctx context.Context) (protection, error) {
	entries, err := cc.describeConfig(ctx, allBrokers, operations.ProtectedKey)
	if err != nil {
		return protection{}, err
	}
	topics, err := cc.adm.ListTopicsWithInternal(ctx)
	return protection{patternsIn(configValues(entries)[operations.ProtectedKey]), topics.Names()}, err
}

func patternsIn(value string) []string { return strings.Fields(strings.ReplaceAll(value, ",", " ")) }

// protectionNotes is protection.effects for a change of settings. It returns nil if the change does not concern protection.
func (cc *clusterClient) protectionNotes(r resource, change configChange) []string {
	if r != allBrokers || !change.has(operations.ProtectedKey) {
		return nil
	}
	ctx, cancel := cc.optional(cc.signals)
	defer cancel()
	p, err := cc.readProtection(ctx)
	if err != nil {
		return []string{fmt.Sprintf("Warning: topics that could not be checked may lose their protection: %v.", cc.explain(err))}
	}
	return p.effects(patternsIn(change.values[operations.ProtectedKey]))
}

// effects says what the patterns that are new in after match, and which topics lose their protection.
func (p protection) effects(after []string) (notes []string) {
	for _, pattern := range after {
		if !slices.Contains(p.patterns, pattern) {
			notes = append(notes, p.matches(pattern)...)
		}
	}
	removed := slices.DeleteFunc(slices.Clone(p.patterns), func(pattern string) bool { return slices.Contains(after, pattern) })
	if len(removed) == 0 {
		return notes
	}
	var lost []string
	kept := map[string][]string{}
	for _, topic := range p.topics {
		switch other := operations.FirstMatch(after, topic); {
		case operations.FirstMatch(removed, topic) == "":
		case other == "":
			lost = append(lost, topic)
		default:
			kept[other] = append(kept[other], topic)
		}
	}
	for _, pattern := range after {
		if topics := kept[pattern]; topics != nil {
			notes = append(notes, fmt.Sprintf("The pattern %s still protects %s.", pattern, someTopics(topics)))
		}
	}
	notes = append(notes, fmt.Sprintf("No longer in the list: %s.", strings.Join(removed, ", "))) // it may cover hidden or future topics
	if len(lost) > 0 {
		notes = append(notes, fmt.Sprintf("Warning: these topics lose their protection: %s.", strings.Join(lost, ", ")))
	}
	return notes
}

// matches says which topics a pattern covers, and which it misses if it was meant as a regular expression.
func (p protection) matches(pattern string) []string {
	var covered, missed []string
	for _, topic := range p.topics {
		if operations.MatchesTopic(pattern, topic) {
			covered = append(covered, topic)
		} else if operations.MatchesTopic(strings.ReplaceAll(pattern, ".*", "*"), topic) {
			missed = append(missed, topic)
		}
	}
	notes := []string{fmt.Sprintf("The pattern %s matches %s.", pattern, someTopics(covered))}
	if len(missed) > 0 {
		notes = append(notes, fmt.Sprintf("Warning: %s does not match %s: only * is a wildcard, and a dot is a dot.", pattern, someTopics(missed)))
	}
	return notes
}

// someTopics names the first topics of a list.
func someTopics(topics []string) string {
	if len(topics) == 0 {
		return "no topic yet"
	}
	return firstNames(operations.List[string]{Items: topics, Total: len(topics)}, func(name string) string { return name })[0]
}
