package link

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/protocol/operations"
)

const (
	// maxRequests limits the operators' requests that a broker works on. Read may use a quarter and Describe
	// half, so that they cannot prevent a failover.
	maxRequests = 32
	// maxClusterIDBytes limits what a source can put into the metadata.
	maxClusterIDBytes = 255
)

var (
	errTimeout = protocol.Errorf(protocol.RequestTimedOut, "The request has timed out. kserver link status shows whether it took effect. "+
		"If the source has many thousands of groups, select fewer with --groups.")
	errBusy = protocol.Errorf(protocol.RequestTimedOut, "The broker has too many requests about links. Try again.")
)

// request runs an operator's request unless limit others are running, and calls done once within operations.LinkTimeout.
func request[R any](m *Manager, limit int, done func(*R, error), run func(*serial.Task) (*R, error)) {
	m.post(func() {
		if m.serving >= limit || m.closed.Load() {
			done(nil, errBusy)
			return
		}
		m.serving++
		timer := serial.Timer{Clock: m.cfg.Clock, Executor: m.requests.Executor}
		timer.Reset(operations.LinkTimeout, func() { done(nil, errTimeout) })
		m.requests.Go(func(t *serial.Task) {
			result, err := run(t)
			if m.serving--; timer.Pending() {
				timer.Stop()
				done(result, err)
			}
		})
	})
}

// lookup waits a moment for a link that another broker may just have created.
func (m *Manager) lookup(t *serial.Task, name string) (*link, error) {
	for range 5 {
		if l := m.find(name); l != nil {
			return l, nil
		}
		t.Sleep(tick)
	}
	return nil, protocol.Errorf(protocol.ResourceNotFound, "There is no link %.100q.", name)
}

// Describe serves DescribeLinks. Like the other requests it calls done once, on any goroutine, and done must not block.
func (m *Manager) Describe(req *operations.DescribeLinks, done func(*operations.Links, error)) {
	request(m, maxRequests/2, done, func(t *serial.Task) (*operations.Links, error) {
		if req.PromotedFrom != "" {
			return &operations.Links{Promoted: promotedFrom(m.image(), req.PromotedFrom)}, nil
		}
		links := *m.links.Load()
		if req.Name != "" {
			l, err := m.lookup(t, req.Name)
			if err != nil {
				return nil, err
			}
			links = []*link{l}
		}
		result := &operations.Links{Links: make([]operations.LinkStatus, len(links))}
		return result, serial.Each(t, len(links), links, func(t *serial.Task, l *link) error {
			result.Links[slices.Index(links, l)] = l.status(l.gather(t), req.Partitions)
			return nil
		})
	})
}

// Alter serves AlterLink.
func (m *Manager) Alter(req *operations.AlterLink, done func(*operations.LinkAltered, error)) {
	deadline := m.now().Add(operations.LinkTimeout)
	request(m, maxRequests, done, func(t *serial.Task) (*operations.LinkAltered, error) {
		result, err := m.alter(t, req, deadline)
		if err == nil && !req.ValidateOnly && result.Obstacles.Total == 0 {
			m.cfg.Logger.Info("changed a link", "link", req.Name, "action", req.Action, "topics", len(result.Topics))
		}
		return result, err
	})
}

func (m *Manager) alter(t *serial.Task, req *operations.AlterLink, deadline time.Time) (*operations.LinkAltered, error) {
	defines := req.Action == operations.LinkCreate || req.Action == operations.LinkAlter
	promotes := req.Action == operations.LinkPromote || req.Action == operations.LinkFailover
	verifies := req.Action == operations.LinkVerified
	if defines != (req.Settings != nil) || verifies != (len(req.Verified) > 0) || (!promotes && len(req.Topics) > 0) {
		return nil, errors.New("the fields of the request do not fit its action")
	}
	if req.Action == operations.LinkCreate {
		id, err := metadata.NewUUID(m.cfg.Random)
		if err != nil {
			return nil, err
		}
		return m.define(t, metadata.Link{Name: req.Name, ID: id, State: operations.LinkActive}, req, deadline)
	}
	l, err := m.lookup(t, req.Name)
	if err != nil {
		return nil, err
	}
	change := &metadata.LinkChange{Link: l.Link, ValidateOnly: req.ValidateOnly}
	switch {
	case promotes:
		return l.promote(t, req, deadline)
	case verifies:
		if change.Steps, err = l.planVerified(req.Verified); err != nil {
			return nil, err
		}
	case req.Action == operations.LinkDelete:
		change.Delete = true
	case l.State == operations.LinkEnded:
		return nil, protocol.Errorf(protocol.PolicyViolation, "The link has ended with its promotion or failover. It can only be deleted.")
	case defines:
		return m.define(t, l.Link, req, deadline)
	case req.Action == operations.LinkPause:
		change.Write, change.Link.State = true, operations.LinkPaused
	case req.Action == operations.LinkResume:
		change.Write, change.Link.State = true, operations.LinkActive
	default:
		return nil, fmt.Errorf("unknown action %.100q", req.Action)
	}
	_, err = m.change(t, change)
	return &operations.LinkAltered{}, err
}

// define stores the settings of a link, after a trial of everything that it will ask of the source.
func (m *Manager) define(t *serial.Task, stored metadata.Link, req *operations.AlterLink, deadline time.Time) (
	*operations.LinkAltered, error,
) {
	if err := checkSettings(req.Name, req.Settings, m.now()); err != nil {
		return nil, err
	}
	before := stored.Settings
	stored.Settings = *req.Settings
	if len(req.Settings.Forward) == 0 {
		stored.Settings.Forward = nil
	}
	stored.Forwarded = slices.Compact(slices.Sorted(slices.Values(slices.Concat(stored.Forwarded, stored.Settings.Forward))))
	if _, err := m.change(t, &metadata.LinkChange{Link: stored, Write: true, ValidateOnly: true}); errors.Is(err, peer.ErrUnsupported) {
		return nil, protocol.Errorf(protocol.UnsupportedVersion, "The controller runs Apache Kafka, which has no links. Replace it first.")
	} else if err != nil {
		return nil, err
	}
	trial := m.newLink(stored)
	defer trial.stop()
	if req.Action == operations.LinkAlter && needsNoSource(before, stored.Settings) && !trial.reachesSource(t) {
		_, err := m.change(t, &metadata.LinkChange{Link: stored, Write: true, ValidateOnly: req.ValidateOnly})
		result := &operations.LinkAltered{NotCopied: listOf([]operations.Reason{unknownOmissions})}
		for topic := range m.image().Mirrors(&stored) {
			result.Topics = append(result.Topics, topic.Name)
		}
		return result, err
	}
	if err := trial.probe(t); err != nil {
		return nil, err
	}
	found, err := trial.try(t)
	onlySchemas := len(found.mirrored) == 0 || slices.Equal(found.mirrored, []string{protocol.SchemasTopic})
	switch {
	case err != nil:
	case req.Action == operations.LinkCreate && found.invalid && onlySchemas:
		err = errNotCopied("The link would mirror no topic.", found.faults)
	case m.now().After(deadline):
		err = errTimeout
	}
	if err == nil && !req.ValidateOnly {
		_, err = m.change(t, &metadata.LinkChange{Link: trial.Link, Write: true})
	}
	if l := m.find(req.Name); err == nil && !req.ValidateOnly && l != nil && l.State == operations.LinkActive {
		l.awaitMirrors(t, found.mirrored)
	}
	return &operations.LinkAltered{Topics: found.mirrored, NotCopied: found.list()}, err
}

// needsNoSource reports whether a change is only about the excluded groups, or ends the forwarding. Both help during an outage.
func needsNoSource(before, after operations.LinkSettings) bool {
	before.ExcludeGroups = after.ExcludeGroups
	if after.Forward == nil {
		before.Forward = nil
	}
	return reflect.DeepEqual(before, after)
}

func (l *link) reachesSource(t *serial.Task) bool {
	return serial.Within(t, ConnectTimeout, false, func(done func(bool)) {
		l.tasks.Go(func(t *serial.Task) {
			_, err := l.source.catalog(t, []string{}, false)
			done(err == nil)
		})
	})
}

// try finds what a link would copy and omit. If it fails for a missing permission, its error names the other missing ones too.
func (l *link) try(t *serial.Task) (survey, error) {
	groups, err := l.takeSnapshot(t, nil, false) // this also tries the address that each broker advertises
	if err != nil {
		return survey{}, err
	}
	found, err := l.syncTopics(t, true)
	found.omissions = merge(groups.omissions, found.omissions)
	cannotForward := false
	if err == nil {
		cannotForward, err = l.tryForwarding(t, &found)
	}
	switch {
	case cannotForward && !groups.hidden:
		return found, errNotCopied("The link cannot forward.", found.faults)
	case !groups.hidden && !isStop(err):
		return found, err
	}
	if err != nil {
		found.fault("", "", err)
	}
	return found, errNotCopied("The link's user lacks permissions.", found.faults, found.notices)
}

func errNotCopied(why string, reasons ...[]operations.Reason) error {
	lines := strings.Join(operations.Summarize(listOf(reasons...)), "\n  ")
	return protocol.Errorf(protocol.InvalidRequest, "%s Not copied:\n  %s", why, lines)
}

// awaitMirrors waits briefly for new mirrors. A client that came before them could create ordinary topics in their place.
func (l *link) awaitMirrors(t *serial.Task, names []string) {
	missing := func(name string) bool {
		topic, exists := l.m.image().Topic(name)
		return !exists || l.m.image().Mirror(topic).Link != l.ID
	}
	for end := l.m.now().Add(refreshInterval); slices.ContainsFunc(names, missing) && l.m.now().Before(end); {
		t.Sleep(tick)
	}
}

// probe learns the source's cluster id, and checks that all brokers reach that cluster.
func (l *link) probe(t *serial.Task) error {
	c, err := l.source.catalog(t, []string{}, false)
	switch {
	case err != nil:
		return err
	case c.clusterID == "" || len(c.clusterID) > maxClusterIDBytes:
		return errors.New("the source has no valid cluster id")
	case c.clusterID == l.m.image().ClusterID && l.source.hasBrokerOf(l.m.image()): // container images share their default ids
		return errors.New("the source is this cluster")
	}
	l.SourceCluster = cmp.Or(l.SourceCluster, c.clusterID)
	brokers := l.m.activeBrokers()
	return serial.Each(t, len(brokers), brokers, func(t *serial.Task, id int32) error {
		if _, err := l.m.askBroker(t, id, &NodeRequest{Probe: &l.Link}); err != nil {
			return fmt.Errorf("on broker %d: %s", id, Refusal(err).Text())
		}
		return nil
	})
}

func (s *source) hasBrokerOf(image *metadata.MetadataImage) bool {
	return slices.ContainsFunc(image.Brokers(), func(b *metadata.Broker) bool {
		n := s.brokers[b.ID]
		return slices.ContainsFunc(b.Endpoints, func(e metadata.Endpoint) bool { return e.Host == n.Host && int32(e.Port) == n.Port })
	})
}
