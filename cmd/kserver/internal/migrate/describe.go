package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/cluster/configs"
)

// resourcesPerRequest keeps a DescribeConfigs response at a few megabytes.
const resourcesPerRequest = 1000

// describe returns the settings of resources by name, or the error for each. keys is nil for all keys.
func describe(
	ctx context.Context, cl kmsg.Requestor, kind kmsg.ConfigResourceType, names, keys []string,
) (described map[string][]configs.Entry, failed map[string]error) {
	described, failed = map[string][]configs.Entry{}, map[string]error{}
	for chunk := range slices.Chunk(names, resourcesPerRequest) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		req.IncludeSynonyms = kind == kmsg.ConfigResourceTypeBroker
		for _, name := range chunk {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kind, ResourceName: name, ConfigNames: keys})
		}
		resp, err := req.RequestWith(ctx, cl)
		for _, name := range chunk {
			failed[name] = cmp.Or(client.Explain(err), errors.New("the response omits them"))
		}
		if err != nil {
			continue
		}
		for _, r := range resp.Resources {
			if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
				failed[r.ResourceName] = client.Explain(err)
				continue
			}
			described[r.ResourceName] = entries(r.Configs)
			delete(failed, r.ResourceName)
		}
	}
	return described, failed
}

// describeNode returns the settings of the node that cl sends to.
func describeNode(ctx context.Context, cl kmsg.Requestor, id int32, keys []string) ([]configs.Entry, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	name := fmt.Sprint(id)
	described, failed := describe(ctx, cl, kmsg.ConfigResourceTypeBroker, []string{name}, keys)
	return described[name], failed[name]
}

func entries(list []kmsg.DescribeConfigsResponseResourceConfig) (out []configs.Entry) {
	for _, c := range list {
		e := configs.Entry{Name: c.Name, Value: c.Value, Source: configs.Source(c.Source)}
		for _, s := range c.ConfigSynonyms {
			e.Synonyms = append(e.Synonyms, configs.EntrySynonym{Name: s.Name, Value: s.Value, Source: configs.Source(s.Source)})
		}
		out = append(out, e)
	}
	slices.SortFunc(out, func(a, b configs.Entry) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// valueOf returns the effective value of a key, or "" if it is null, hidden or missing.
func valueOf(entries []configs.Entry, key string) string {
	if at := slices.IndexFunc(entries, func(e configs.Entry) bool { return e.Name == key }); at >= 0 && entries[at].Value != nil {
		return *entries[at].Value
	}
	return ""
}

// maxNamed limits the items that one sentence names.
const maxNamed = 10

// named returns a text such as "broker 1" or "topics a, b".
func named[T any](noun string, items []T) string {
	var names []string
	for _, item := range items[:min(len(items), maxNamed)] {
		names = append(names, fmt.Sprint(item))
	}
	text := english.PluralWord(len(items), noun, "") + " " + strings.Join(names, ", ")
	if more := len(items) - len(names); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}
