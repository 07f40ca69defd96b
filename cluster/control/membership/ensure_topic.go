package membership

import (
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// Topic describes a topic for EnsureTopic. A value of -1 selects the controller's default.
type Topic struct {
	Name              string
	Partitions        int32
	ReplicationFactor int16
	Configs           map[string]string
}

// ensureTimeout is the timeout of the CreateTopics request that EnsureTopic sends.
const ensureTimeout = 30 * time.Second

// EnsureTopic creates a topic unless it exists. Concurrent calls for the same topic share one request.
// done is called once, possibly before EnsureTopic returns, and must not block. It gets nil when the
// topic exists and its local partitions are online, or else a *protocol.Error.
func (m *Member) EnsureTopic(t Topic, done func(error)) {
	m.mu.Lock()
	waiting, started := m.ensured[t.Name]
	m.ensured[t.Name] = append(waiting, done)
	m.mu.Unlock()
	if started {
		return
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version, req.TimeoutMillis = 7, int32(ensureTimeout.Milliseconds())
	rt := kmsg.NewCreateTopicsRequestTopic()
	rt.Topic, rt.NumPartitions, rt.ReplicationFactor = t.Name, t.Partitions, t.ReplicationFactor
	for name, value := range t.Configs {
		c := kmsg.NewCreateTopicsRequestTopicConfig()
		c.Name, c.Value = name, &value
		rt.Configs = append(rt.Configs, c)
	}
	slices.SortFunc(rt.Configs, func(a, b kmsg.CreateTopicsRequestTopicConfig) int { return strings.Compare(a.Name, b.Name) })
	req.Topics = append(req.Topics, rt)
	m.cfg.Controller.Send("control", req, ensureTimeout, func(resp kmsg.Response, err error) {
		if err != nil {
			err = &protocol.Error{Code: protocol.RequestTimedOut}
		} else {
			err = createdError(resp.(*kmsg.CreateTopicsResponse))
		}
		if err != nil {
			// The subject is the cause, because a client can ask for any number of names.
			if suppressed, ok := m.ensureWarnings.AllowCounted(protocol.CodeOf(err), m.cfg.Clock.Now()); ok {
				m.cfg.Logger.Warn("cannot create a topic for now", "topic", t.Name, "err", err, "suppressed", suppressed)
			}
			m.finishEnsure(t.Name, err)
			return
		}
		m.cfg.AwaitTopic(t.Name, func(err error) { m.finishEnsure(t.Name, err) })
	})
}

// createdError returns the error for the requested topic, or nil if it was created or already existed.
func createdError(resp *kmsg.CreateTopicsResponse) error {
	if len(resp.Topics) == 0 {
		return protocol.Errorf(protocol.UnknownServerError, "The controller's CreateTopics response has no topics.")
	}
	t := &resp.Topics[0]
	code := protocol.ErrorCode(t.ErrorCode)
	if code == protocol.None || code == protocol.TopicAlreadyExists {
		return nil
	}
	err := &protocol.Error{Code: code}
	if t.ErrorMessage != nil {
		err.Message = *t.ErrorMessage
	}
	return err
}

// finishEnsure calls the callbacks that wait for a topic.
func (m *Member) finishEnsure(name string, err error) {
	m.mu.Lock()
	waiting := m.ensured[name]
	delete(m.ensured, name)
	m.mu.Unlock()
	for _, done := range waiting {
		done(err)
	}
}
