package link

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"sort"
	"strings"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// recordsPerChange keeps the work of the controller and the brokers for one change of the metadata short.
const recordsPerChange = 1000

var (
	errLocalTopic    = errors.New("this cluster has a topic of that name: leave it out with --exclude-topics, or delete it if unneeded")
	errPromotedOnce  = errors.New("it was promoted and then deleted here: leave it out with --exclude-topics; another link can copy it")
	errNoCoordinator = errors.New("some groups have no coordinator at the source: repair it, or do without them by kserver link failover")
)

// survey is the result of comparing the source's topics with the mirrors.
type survey struct {
	omissions
	// mirrored names the topics that have a mirror or will get one, and fresh those among them that had none.
	mirrored, fresh []string
	// aclsDiffer means that a notice names a change of the ACLs that was not followed.
	aclsDiffer bool
	// invalid means that a topic has settings which no cluster of this release accepts.
	invalid bool
}

func (s *survey) add(fresh string) {
	s.mirrored, s.fresh = append(s.mirrored, fresh), append(s.fresh, fresh)
}

// syncTopics copies the ACLs, and then new topics, partitions and settings.
func (l *link) syncTopics(t *serial.Task, validateOnly bool) (survey, error) {
	change := metadata.LinkChange{Link: l.Link, Write: validateOnly, ValidateOnly: validateOnly}
	began, described := l.m.now(), l.described
	c, err := l.source.catalog(t, nil, false)
	if err != nil {
		return survey{}, err
	}
	s := l.survey(c)
	aclErr := l.syncACLs(t, change, c, &s)
	if aclErr != nil && !validateOnly { // a trial goes on, to find all missing permissions
		return s, aclErr
	}
	all, due := began.Sub(described).Abs() >= configs.MirrorSettingsInterval, s.mirrored
	if !all {
		due = l.changedTopics(c, &s)
	}
	wanted, err := l.planTopics(t, c, &s, due)
	if err != nil {
		return s, err
	}
	weight := func(m metadata.MirrorTopic) int { return int(m.Partitions) + len(m.Configs) + 1 }
	for _, change.Topics = range chunks(wanted, recordsPerChange, weight) {
		refused, err := l.m.change(t, &change)
		if s.faults = append(s.faults, refused...); err != nil {
			return s, err
		}
	}
	omitted := map[string]bool{}
	for _, r := range s.faults {
		omitted[r.Topic] = true
	}
	s.mirrored = slices.DeleteFunc(s.mirrored, func(name string) bool { return omitted[name] })
	l.nameDifferences(c, &s)
	s.excuseSchemas()
	if all && change.Link.Revision == l.Revision {
		l.described = began
	}
	return s, aclErr
}

// survey sorts the source's topics by what the link does with them.
func (l *link) survey(c *catalog) (s survey) {
	image, names := l.m.image(), slices.Sorted(maps.Keys(c.topics))
	promoted := image.PromotedBy(&l.Link)
	unmatched := slices.Concat(l.selects.topics, l.selects.notTopics, l.selects.skipDeleted, l.selects.forward)
	for _, name := range names {
		unmatched = unmatched.without(name)
		var m metadata.Mirror
		local, exists := image.Topic(name)
		if exists {
			m = image.Mirror(local)
		}
		switch _, err := c.topic(name, m.SourceID); {
		case m.Link == l.ID && m.State != operations.Mirroring && errors.Is(err, errRecreated):
			s.notice(name, "", "the source has created it again since its promotion")
		case m.Link == l.ID:
			if m.State == operations.Mirroring && err == nil { // its leaders report the error
				s.mirrored = append(s.mirrored, name)
			}
		case name == protocol.ConsumerOffsetsTopic: // the lists of groups silently lack those of an offline partition
			if slices.ContainsFunc(c.topics[name].leaders, func(l leader) bool { return l.broker < 0 }) {
				s.fault("", "", errNoCoordinator)
			}
		case protocol.IsInternalTopic(name):
		case name == protocol.SchemasTopic:
			l.surveySchemas(&s)
		case c.topics[name].internal:
			s.notice(name, "", "it is internal to the source")
		case !l.selects.topic(name):
			s.unselected.Add(operations.Reason{Topic: name, Reason: "it is excluded, or --topics does not name it"})
		case promoted.Has(name): // a new mirror would block an application that has moved here, and recreates its topic
			s.fault(name, "", errPromotedOnce)
		case exists && (!l.Settings.Failback || m.ReadOnly()):
			s.fault(name, "", errLocalTopic)
		default:
			s.add(name)
		}
	}
	for _, re := range unmatched {
		s.notice("", "", "the link's user sees no topic at the source that matches "+re.String()+
			": correct the pattern, or allow Read and DescribeConfigs on the topic")
	}
	ignored := l.source.tuning.Ignored
	if l.source.tuning.MinBytes > l.minFetchBytes() {
		ignored = append(slices.Clip(ignored), "fetch.min.bytes (producers wait for the fetch)")
	}
	if len(ignored) > 0 {
		s.notice("", "", sentence(errors.New("settings of the link's file that have no effect: "+strings.Join(ignored, ", "))))
	}
	s.notice("", "", "users, quotas, open transactions, settings of groups, and whatever the source hides from the link's user")
	return s
}

// planTopics returns the mirrors among due that are missing or out of date.
func (l *link) planTopics(t *serial.Task, c *catalog, s *survey, due []string) (wanted []metadata.MirrorTopic, _ error) {
	if len(s.fresh) > 0 {
		readable, err := l.source.catalog(t, s.fresh, true)
		if err != nil {
			return nil, err
		}
		maps.Copy(c.topics, readable.topics)
	}
	settings, err := l.source.settings(t, due)
	if err != nil {
		return nil, err
	}
	returning := failback{l: l}
	for _, name := range due {
		theirs := c.topics[name]
		want := metadata.MirrorTopic{Name: name, SourceID: theirs.id, Partitions: int32(len(theirs.leaders)), Replicas: theirs.replicas}
		for _, leader := range theirs.leaders {
			want.LeaderEpoch = max(want.LeaderEpoch, leader.epoch)
		}
		local, exists := l.m.image().Topic(name)
		described, err := settings.get(name)
		if err == nil {
			l.leftOut[name] = l.planSettings(&want, local, described)
		}
		if theirs.err != nil && isStop(err) { // two permissions are missing
			s.fault(name, "", err)
		}
		_, fresh := slices.BinarySearch(s.fresh, name)
		switch err = cmp.Or(theirs.err, err, checkSchemas(&want)); {
		case err != nil || !fresh:
		case name == protocol.SchemasTopic:
			err = l.planSchemas(t, c, &returning, &want)
		case exists:
			err = returning.adopt(t, local, &want)
		}
		if err != nil {
			s.fault(name, "", err)
		} else if fresh || exists && l.differs(local, &want) && !l.stopped(name) {
			wanted, s.invalid = append(wanted, want), s.invalid || configs.ValidateTopic(want.Configs) != nil
		}
	}
	return wanted, nil
}

// changedTopics returns the topics that cannot wait for the next comparison of all: they are new, have grown, or had a fault.
func (l *link) changedTopics(c *catalog, s *survey) []string {
	faulty := map[string]bool{}
	for _, r := range l.sync.topics.faults {
		faulty[r.Topic] = true
	}
	return slices.DeleteFunc(slices.Clone(s.mirrored), func(name string) bool {
		local, exists := l.m.image().Topic(name)
		_, fresh := slices.BinarySearch(s.fresh, name)
		return exists && !fresh && !faulty[name] && len(c.topics[name].leaders) <= len(local.Partitions)
	})
}

func (l *link) differs(local *metadata.Topic, want *metadata.MirrorTopic) bool {
	for key, value := range want.Configs {
		if local.Configs[key] != value {
			return true
		}
	}
	return int(want.Partitions) > len(local.Partitions) || !want.Settings.Equal(l.m.image().MirrorSettings(local.ID))
}

// stopped reports whether a mirror has a stopped partition. The source's topic may then be another one, whose settings could
// delete the mirror's records.
func (l *link) stopped(name string) bool {
	mirrors := cmp.Or(l.latest.Load(), &operations.LinkStatus{}).Mirrors
	i, found := sort.Find(len(mirrors), func(i int) int { return strings.Compare(name, mirrors[i].Topic) })
	return found && mirrors[i].Stopped > 0
}
