package client

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
	"kserver/protocol/operations"
)

// AlterLink changes a cluster link. Like the other calls about links, it can take operations.LinkTimeout, and its error
// matches ErrUnsupported if the cluster does not have the API.
func AlterLink(ctx context.Context, cl kmsg.Requestor, change operations.AlterLink) (operations.LinkAltered, error) {
	return callJSON[operations.LinkAltered](ctx, linkRequestor{cl}, "link "+change.Name, &protocol.AlterLinkRequest{}, change)
}

// DescribeLinks returns the status of all links, without partitions.
func DescribeLinks(ctx context.Context, cl kmsg.Requestor) ([]operations.LinkStatus, error) {
	var query operations.DescribeLinks
	all, err := callJSON[operations.Links](ctx, linkRequestor{cl}, "the cluster links", &protocol.DescribeLinksRequest{}, query)
	return all.Links, err
}

// DescribeLink returns the status of one link.
func DescribeLink(ctx context.Context, cl kmsg.Requestor, name string, partitions bool) (operations.LinkStatus, error) {
	query := operations.DescribeLinks{Name: name, Partitions: partitions}
	found, err := callJSON[operations.Links](ctx, linkRequestor{cl}, "link "+name, &protocol.DescribeLinksRequest{}, query)
	if i := slices.IndexFunc(found.Links, func(l operations.LinkStatus) bool { return l.Name == name }); i >= 0 {
		return found.Links[i], err
	}
	if err == nil || ExitCode(err) == ExitNotFound {
		err = Failf(ExitNotFound, "there is no link %s; kserver link list lists all links", name)
	}
	return operations.LinkStatus{}, err
}

// LinkOf returns the name of the link that mirrors a topic. It returns "" for an ordinary or promoted topic.
func LinkOf(links []operations.LinkStatus, topic string) string {
	for _, l := range links {
		for _, m := range l.Mirrors {
			if m.Topic == topic && m.State != operations.MirrorPromoted {
				return l.Name
			}
		}
	}
	return ""
}

// ReadLinkSource reads the source of a mirror's partition through a broker.
func ReadLinkSource(ctx context.Context, cl kmsg.Requestor, read operations.ReadLinkSource) (operations.SourceRecords, error) {
	return callJSON[operations.SourceRecords](ctx, linkRequestor{cl}, "topic "+read.Topic, &protocol.ReadLinkSourceRequest{}, read)
}

// linkRequestor adds operations.LinkTimeout to the timeout of each attempt. Otherwise kgo would send a request again while
// the broker still waits for the source.
type linkRequestor struct{ cl kmsg.Requestor }

func (l linkRequestor) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return l.cl.Request(ctx, linkRequest{req})
}

type linkRequest struct{ kmsg.Request }

var _ kmsg.TimeoutRequest = linkRequest{}

func (linkRequest) Timeout() int32   { return int32(operations.LinkTimeout / time.Millisecond) }
func (linkRequest) SetTimeout(int32) {}

// WhyMembersWait says why the members of a group have lately waited for a cluster link, or returns "".
func WhyMembersWait(ctx context.Context, cl kmsg.Requestor, group string) (string, error) {
	resp, err := (&kmsg.DescribeGroupsRequest{Groups: []string{group}}).RequestWith(ctx, cl)
	if err != nil || len(resp.Groups) == 0 {
		return "", err
	}
	why, _ := protocol.Tag(&resp.Groups[0].UnknownTags, protocol.TagMembersWait)
	return string(why), nil
}
