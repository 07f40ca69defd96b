package link

import (
	"cmp"
	"math"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/internal/dialect"
	"kserver/internal/serial"
)

// topicsPerRequest keeps a DescribeConfigs response small.
const topicsPerRequest = 500

// oldTimestampKey limits timestamps in both directions before Kafka 4.0.
const oldTimestampKey = "message.timestamp.difference.max.ms"

// topicSettings is what the source shows of a topic's settings, translated to those of this broker.
type topicSettings struct {
	// values has the effective value of each key. mirrored is the part with configs.MirroredKeys, as far as the source has those.
	values, mirrored map[string]string
	// origins says where each value comes from.
	origins map[string]configs.Source
}

func (s topicSettings) owns(key string) bool { return s.origins[key] == configs.SourceTopic }

func (s topicSettings) inherits(key string) bool { return s.origins[key] > configs.SourceTopic }

// settings describes topics.
func (s *source) settings(t *serial.Task, names []string) (answers[string, topicSettings], error) {
	found := newAnswers[string, topicSettings]()
	for chunk := range slices.Chunk(names, topicsPerRequest) {
		resp, err := askAny[*kmsg.DescribeConfigsResponse](t, s, "metadata", func() kmsg.Request {
			req := kmsg.NewPtrDescribeConfigsRequest()
			for _, name := range chunk {
				req.Resources = append(req.Resources,
					kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name})
			}
			return req
		})
		if err != nil {
			return found, err
		}
		for _, r := range resp.Resources[:min(len(resp.Resources), len(chunk))] {
			settings, err := settingsIn(r.Configs)
			err = cmp.Or(refusal(r.ErrorCode, "DescribeConfigs on the topic"), err)
			found.values[r.ResourceName], found.errs[r.ResourceName] = settings, err
		}
	}
	return found, nil
}

// settingsIn translates the settings of any source to those of this broker.
func settingsIn(described []kmsg.DescribeConfigsResponseResourceConfig) (topicSettings, error) {
	const maxKeys, maxBytes = 500, 100
	s := topicSettings{values: map[string]string{}, mirrored: map[string]string{}, origins: map[string]configs.Source{}}
	settings := s.values
	for _, c := range described[:min(len(described), maxKeys)] {
		if len(c.Name) > maxBytes {
			continue
		}
		s.origins[c.Name] = configs.Source(c.Source)
		if c.Value != nil && len(*c.Value) <= maxBytes {
			settings[c.Name] = dialect.Setting(c.Name, *c.Value)
		}
	}
	for _, key := range []string{"cleanup.policy", "retention.ms"} { // a local default could delete records after the promotion
		if _, ok := settings[key]; !ok {
			return topicSettings{}, stopf("the source does not show its %s", key)
		}
	}
	if caching := settings[configs.WriteCaching]; caching == "false" || caching == "disabled" { // Redpanda has no flush.messages
		settings[configs.FlushMessages] = "1"
	}
	settings["retention.bytes"] = cmp.Or(settings["retention.bytes"], "-1")
	unlimited := strconv.FormatInt(math.MaxInt64, 10)
	for _, key := range []string{"message.timestamp.before.max.ms", "message.timestamp.after.max.ms"} {
		if cmp.Or(settings[key], unlimited) == unlimited {
			settings[key] = cmp.Or(settings[oldTimestampKey], unlimited)
		}
	}
	delete(s.origins, oldTimestampKey)
	for _, key := range configs.MirroredKeys {
		if value, shown := settings[key]; shown {
			s.mirrored[key] = value
		}
	}
	return s, nil
}
