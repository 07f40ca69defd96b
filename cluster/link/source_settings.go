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

// settings returns the effective values of configs.MirroredKeys, as far as the source has those.
func (s *source) settings(t *serial.Task, names []string) (answers[string, map[string]string], error) {
	found, keys := newAnswers[string, map[string]string](), append(slices.Clone(configs.MirroredKeys), oldTimestampKey)
	for chunk := range slices.Chunk(names, topicsPerRequest) {
		resp, err := askAny[*kmsg.DescribeConfigsResponse](t, s, "metadata", func() kmsg.Request {
			req := kmsg.NewPtrDescribeConfigsRequest()
			for _, name := range chunk {
				req.Resources = append(req.Resources,
					kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name, ConfigNames: keys})
			}
			return req
		})
		if err != nil {
			return found, err
		}
		for _, r := range resp.Resources[:min(len(resp.Resources), len(chunk))] {
			settings, err := settingsIn(r.Configs, keys)
			err = cmp.Or(refusal(r.ErrorCode, "DescribeConfigs on the topic"), err)
			found.values[r.ResourceName], found.errs[r.ResourceName] = settings, err
		}
	}
	return found, nil
}

// settingsIn translates the settings of any source to those of this broker.
func settingsIn(described []kmsg.DescribeConfigsResponseResourceConfig, keys []string) (map[string]string, error) {
	const maxValueBytes = 100
	settings := map[string]string{}
	for _, c := range described {
		if c.Value != nil && len(*c.Value) <= maxValueBytes && slices.Contains(keys, c.Name) {
			settings[c.Name] = dialect.Setting(c.Name, *c.Value)
		}
	}
	for _, key := range []string{"cleanup.policy", "retention.ms"} { // a local default could delete records after the promotion
		if _, ok := settings[key]; !ok {
			return nil, stopf("the source does not show its %s", key)
		}
	}
	settings["retention.bytes"] = cmp.Or(settings["retention.bytes"], "-1")
	unlimited := strconv.FormatInt(math.MaxInt64, 10)
	for _, key := range []string{"message.timestamp.before.max.ms", "message.timestamp.after.max.ms"} {
		if cmp.Or(settings[key], unlimited) == unlimited {
			settings[key] = cmp.Or(settings[oldTimestampKey], unlimited)
		}
	}
	delete(settings, oldTimestampKey)
	return settings, nil
}
