//go:build e2e

package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kserver/protocol/operations"
)

// Each trouble leaves records of the topic that it returns at the source. They may be the output of the group.
func TestOffsetsNeverPassMissingRecords(t *testing.T) {
	t.Parallel()
	for name, trouble := range map[string]func(*secondSite) string{
		"the source has no leader": func(s *secondSite) string {
			s.source.machine(4).die(false)
			return s.unread.topic
		},
		"the mirror is cut off": func(s *secondSite) string {
			s.cutFetcher(s.unread)
			s.write(s.unread, 1)
			return s.unread.topic
		},
		"the mirror has stopped": func(s *secondSite) string {
			s.severAll()
			s.source.call(2, clientPort, deleteTopics(s.unread.topic))
			s.source.run(promptly, nil)
			s.source.createTopic(placed(s.unread.topic, 4))
			s.write(s.unread, 1)
			s.heal()
			return s.unread.topic
		},
		"a local topic has its name": func(s *secondSite) string {
			s.target.createTopic(placed("output", 2))
			s.source.createTopic(placed("output", 2))
			s.write(partition{"output", 0}, 1)
			return "output"
		},
	} {
		t.Run(name, func(t *testing.T) {
			var s secondSite
			s.run(t, func() {
				s.follows("a", 1, promptly)
				topic := trouble(&s)
				s.commit("a", 2)
				s.commit("late", 2)
				s.keeps("a", 1, 2*time.Minute)
				s.expectCopy("late", 0, promptly) // without an offset, it would begin at the end
				s.commit("later", 2)
				s.expectCopy("later", 0, 2*promptly)
				s.expectNamed(fmt.Sprintf(`%q,"reason":"the offsets of all groups wait for partition 0`, topic))
				s.heal() // a link changes only while it reaches its source
				s.exclude(topic)
				s.expectCopy("a", 2, 2*promptly)
				s.target.expect("the topic stays named", func() string { return unless(!strings.Contains(s.notCopied(), "groups wait")) })
			})
		})
	}
}

func TestLinkKeepsALiveGroup(t *testing.T) {
	t.Parallel()
	for name, trouble := range map[string]func(*secondSite){
		"the source is lost":        func(s *secondSite) { s.severAll() },
		"the link is paused":        func(s *secondSite) { s.alter(operations.AlterLink{Action: operations.LinkPause}) },
		"its coordinator is down":   func(s *secondSite) { s.source.machine(s.source.groupLog("a").state.Leader).die(false) },
		"a broker's clock is ahead": func(s *secondSite) { s.restart(s.target.machine(2), year) },
		"the controller's clock is behind": func(s *secondSite) {
			s.restart(s.target.machine(1), -year)
		},
		"it is excluded": func(s *secondSite) {
			s.settings.ExcludeGroups = []string{"a"}
			s.alter(operations.AlterLink{Action: operations.LinkAlter, Settings: &s.settings})
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := &secondSite{prepare: func(source, _ *shape) { singleReplicas(source) }}
			s.run(t, func() {
				s.follows("a", 1, promptly)
				trouble(s)
				s.keeps("a", 1, 2*copyRetention)
				s.failOver()
				s.keeps("a", 1, copyRetention/2)
			})
		})
	}
}
