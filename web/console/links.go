package console

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"time"

	"kserver/client"
	"kserver/protocol/operations"
	"kserver/web"
)

// Links returns the cluster links. The result is shared and must not be modified.
func (c *connection) Links(ctx context.Context, maxWait time.Duration) ([]operations.LinkStatus, error) {
	return c.links.Get(ctx, c.scaled(metadataAge), maxWait, func(ctx context.Context) ([]operations.LinkStatus, error) {
		return client.DescribeLinks(ctx, client.Only{Broker: c.bulk.SeedBrokers()[0]})
	})
}

// knownLinks returns the links for a page that can do without them.
func (v *visit) knownLinks(m *metadata) []operations.LinkStatus {
	if s, err := v.cluster.Status(v.ctx, m); err != nil || s.Limited != "" {
		return nil // they need the same permission
	}
	links, err := v.cluster.Links(v.ctx, v.cluster.bulkWait())
	if err != nil {
		v.handler.logger.Debug("console cannot list the cluster links", "err", err)
	}
	return links
}

// linksPage is the data of links.html.
type linksPage struct {
	Links   []linkRow
	Mirrors list[mirrorRow]
}

type linkRow struct {
	operations.LinkStatus
	Reasons *excerpt[operations.Reason]
}

type mirrorRow struct {
	operations.MirrorStatus
	Link string
}

var mirrorColumns = []sorting[mirrorRow]{
	{"name", column{Name: "Topic"}, func(a, b mirrorRow) int { return cmp.Compare(a.Topic, b.Topic) }},
	{"link", column{Name: "Link"}, func(a, b mirrorRow) int { return cmp.Compare(a.Link, b.Link) }},
	{"state", column{Name: "State"}, func(a, b mirrorRow) int { return cmp.Compare(a.State, b.State) }},
	{"time", column{Name: "Lag (time)", Number: true}, func(a, b mirrorRow) int { return cmp.Compare(a.Ms, b.Ms) }},
	{"records", column{Name: "Lag (records)", Number: true}, func(a, b mirrorRow) int { return cmp.Compare(a.Records, b.Records) }},
	{"", column{Name: "Forwarding"}, nil},
	{"", column{Name: "Problem"}, nil},
}

func showLinks(v *visit) (any, error) {
	v.Title = "Cluster links"
	links, err := v.cluster.Links(v.ctx, web.LoadTimeout)
	if err != nil {
		return nil, err
	}
	return newLinksPage(v.URL, links), nil
}

// newLinksPage lists the mirrors that have a problem first.
func newLinksPage(at *url.URL, links []operations.LinkStatus) (page linksPage) {
	var failing, others []mirrorRow
	for _, l := range links {
		page.Links = append(page.Links, linkRow{l, newExcerpt(l.NotCopied)})
		for _, m := range l.Mirrors {
			if m.Problem != "" {
				failing = append(failing, mirrorRow{m, l.Name})
			} else {
				others = append(others, mirrorRow{m, l.Name})
			}
		}
	}
	page.Mirrors = newList(at, slices.Concat(failing, others), func(m mirrorRow) string { return m.Topic }, mirrorColumns)
	return page
}
