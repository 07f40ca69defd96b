package handlers

import (
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/protocol"
	"kserver/security/acl"
)

const refusedGroup = protocol.GroupAuthorizationFailed

// checkGroup authorizes a request for a single group.
func (r *Request) checkGroup(req kmsg.Request, op acl.Operation, group string) kmsg.Response {
	if r.may(op, acl.Group, group) {
		return nil
	}
	return failed(req, refusedGroup)
}

// checkSyncGroup reports a missing protocol before a missing permission, as Kafka does.
func checkSyncGroup(r *Request, req *kmsg.SyncGroupRequest) kmsg.Response {
	switch {
	case r.may(acl.Read, acl.Group, req.Group):
		return nil
	case r.Version >= 5 && (req.ProtocolType == nil || req.Protocol == nil):
		return failed(req, protocol.InconsistentGroupProtocol)
	}
	return failed(req, refusedGroup)
}

// removeDeniedGroups removes the unauthorized groups from a request, and calls refused for each of them.
func (r *Request) removeDeniedGroups(op acl.Operation, groups *[]string, refused func(group string)) (left bool) {
	n := len(*groups)
	*groups = slices.DeleteFunc(*groups, func(group string) bool {
		if r.may(op, acl.Group, group) {
			return false
		}
		refused(group)
		return true
	})
	return len(*groups) > 0 || n == 0
}

// groupDescriber gives generic access to a request that describes groups. G is the type of a group in its
// response.
type groupDescriber[G any] struct {
	groups     *[]string
	operations bool // the client asked for authorized operations
	list       func(kmsg.Response) *[]G
	fields     func(*G) (group *string, code *int16, message **string, operations *int32)
	// topics yields the topics in a group's description. It is nil for group types that show none.
	topics func(*G) iter.Seq[string]
}

// check denies a group if the client may not describe the group or one of its topics.
func (d groupDescriber[G]) check(r *Request, req kmsg.Request) kmsg.Response {
	var refused []G
	refuse := func(group string, code protocol.ErrorCode) (g G) {
		if any, ok := any(&g).(interface{ Default() }); ok {
			any.Default()
		}
		name, c, _, _ := d.fields(&g)
		*name, *c = group, int16(code)
		return g
	}
	left := r.removeDeniedGroups(acl.Describe, d.groups, func(group string) { refused = append(refused, refuse(group, refusedGroup)) })
	r.editResponse(func(resp kmsg.Response) {
		list := d.list(resp)
		for i := range *list {
			g := &(*list)[i]
			name, code, _, operations := d.fields(g)
			if *code != 0 {
				continue
			}
			if d.operations {
				*operations = r.operations(acl.Group, *name)
			}
			if d.topics == nil {
				continue
			}
			for topic := range d.topics(g) {
				if !r.maySee(acl.Describe, acl.Topic, topic) {
					*g = refuse(*name, refusedTopic)
					_, _, message, _ := d.fields(g)
					*message = new("The group has described topic(s) that the client is not authorized to describe.")
					break
				}
			}
		}
		*list = append(refused, *list...)
	})
	return responseIfEmpty(req, left)
}

func checkDescribeGroups(r *Request, req *kmsg.DescribeGroupsRequest) kmsg.Response {
	return groupDescriber[kmsg.DescribeGroupsResponseGroup]{
		groups: &req.Groups, operations: req.IncludeAuthorizedOperations,
		list: func(resp kmsg.Response) *[]kmsg.DescribeGroupsResponseGroup {
			return &resp.(*kmsg.DescribeGroupsResponse).Groups
		},
		fields: func(g *kmsg.DescribeGroupsResponseGroup) (*string, *int16, **string, *int32) {
			return &g.Group, &g.ErrorCode, &g.ErrorMessage, &g.AuthorizedOperations
		},
	}.check(r, req)
}

func checkConsumerGroupDescribe(r *Request, req *kmsg.ConsumerGroupDescribeRequest) kmsg.Response {
	return groupDescriber[kmsg.ConsumerGroupDescribeResponseGroup]{
		groups: &req.Groups, operations: req.IncludeAuthorizedOperations,
		list: func(resp kmsg.Response) *[]kmsg.ConsumerGroupDescribeResponseGroup {
			return &resp.(*kmsg.ConsumerGroupDescribeResponse).Groups
		},
		fields: func(g *kmsg.ConsumerGroupDescribeResponseGroup) (*string, *int16, **string, *int32) {
			return &g.Group, &g.ErrorCode, &g.ErrorMessage, &g.AuthorizedOperations
		},
		topics: func(g *kmsg.ConsumerGroupDescribeResponseGroup) iter.Seq[string] {
			return func(yield func(string) bool) {
				for i := range g.Members {
					for _, a := range []kmsg.Assignment{g.Members[i].Assignment, g.Members[i].TargetAssignment} {
						for _, t := range a.TopicPartitions {
							if !yield(t.Topic) {
								return
							}
						}
					}
				}
			}
		},
	}.check(r, req)
}

func checkShareGroupDescribe(r *Request, req *kmsg.ShareGroupDescribeRequest) kmsg.Response {
	return groupDescriber[kmsg.ShareGroupDescribeResponseGroup]{
		groups: &req.GroupIDs, operations: req.IncludeAuthorizedOperations,
		list: func(resp kmsg.Response) *[]kmsg.ShareGroupDescribeResponseGroup {
			return &resp.(*kmsg.ShareGroupDescribeResponse).Groups
		},
		fields: func(g *kmsg.ShareGroupDescribeResponseGroup) (*string, *int16, **string, *int32) {
			return &g.GroupID, &g.ErrorCode, &g.ErrorMessage, &g.AuthorizedOperations
		},
		topics: func(g *kmsg.ShareGroupDescribeResponseGroup) iter.Seq[string] {
			return func(yield func(string) bool) {
				for i := range g.Members {
					for _, t := range g.Members[i].Assignment.TopicPartitions {
						if !yield(t.Topic) {
							return
						}
					}
				}
			}
		},
	}.check(r, req)
}

func checkStreamsGroupDescribe(r *Request, req *kmsg.StreamsGroupDescribeRequest) kmsg.Response {
	return groupDescriber[kmsg.StreamsGroupDescribeResponseGroup]{
		groups: &req.Groups, operations: req.IncludeAuthorizedOperations,
		list: func(resp kmsg.Response) *[]kmsg.StreamsGroupDescribeResponseGroup {
			return &resp.(*kmsg.StreamsGroupDescribeResponse).Groups
		},
		fields: func(g *kmsg.StreamsGroupDescribeResponseGroup) (*string, *int16, **string, *int32) {
			return &g.Group, &g.ErrorCode, &g.ErrorMessage, &g.AuthorizedOperations
		},
		topics: func(g *kmsg.StreamsGroupDescribeResponseGroup) iter.Seq[string] {
			var names []string
			if g.Topology != nil {
				for i := range g.Topology.Subtopologies {
					s := &g.Topology.Subtopologies[i]
					names = append(append(names, s.SourceTopics...), s.RepartitionSinkTopics...)
					for _, t := range slices.Concat(s.RepartitionSourceTopics, s.StateChangelogTopics) {
						names = append(names, t.Topic)
					}
				}
			}
			return slices.Values(names)
		},
	}.check(r, req)
}

// checkListGroups hides the groups that the client may not see.
func checkListGroups(r *Request, _ *kmsg.ListGroupsRequest) kmsg.Response {
	if r.maySee(acl.Describe, acl.Cluster, acl.ClusterName) {
		return nil
	}
	r.editResponse(func(resp kmsg.Response) {
		l := resp.(*kmsg.ListGroupsResponse)
		l.Groups = slices.DeleteFunc(l.Groups, func(g kmsg.ListGroupsResponseGroup) bool { return !r.maySee(acl.Describe, acl.Group, g.Group) })
	})
	return nil
}

func checkDeleteGroups(r *Request, req *kmsg.DeleteGroupsRequest) kmsg.Response {
	var refused []kmsg.DeleteGroupsResponseGroup
	slices.Sort(req.Groups)
	req.Groups = slices.Compact(req.Groups)
	left := r.removeDeniedGroups(acl.Delete, &req.Groups, func(group string) {
		g := kmsg.NewDeleteGroupsResponseGroup()
		g.Group, g.ErrorCode = group, int16(refusedGroup)
		refused = append(refused, g)
	})
	r.editResponse(func(resp kmsg.Response) {
		d := resp.(*kmsg.DeleteGroupsResponse)
		d.Groups = append(d.Groups, refused...)
	})
	return responseIfEmpty(req, left)
}

// Heartbeats of groups with server-side assignment. A member may subscribe only to topics that it may
// describe.

func checkConsumerGroupHeartbeat(r *Request, req *kmsg.ConsumerGroupHeartbeatRequest) kmsg.Response {
	return r.checkHeartbeat(req, req.Group, req.SubscribedTopicNames)
}

func checkShareGroupHeartbeat(r *Request, req *kmsg.ShareGroupHeartbeatRequest) kmsg.Response {
	return r.checkHeartbeat(req, req.GroupID, req.SubscribedTopicNames)
}

func (r *Request) checkHeartbeat(req kmsg.Request, group string, topics []string) kmsg.Response {
	switch {
	case !r.may(acl.Read, acl.Group, group):
		return failed(req, r.unlessDisabled(refusedGroup))
	case !r.mayAllTopics(topics):
		return failed(req, r.unlessDisabled(refusedTopic))
	}
	return nil
}

func checkStreamsGroupHeartbeat(r *Request, req *kmsg.StreamsGroupHeartbeatRequest) kmsg.Response {
	switch {
	case !r.may(acl.Read, acl.Group, req.Group):
		return streamsRefusal(r.unlessDisabled(refusedGroup), nil)
	case req.Topology == nil || r.mayAllTopics(slices.Collect(topologyNames(req.Topology))):
		return nil
	}
	if why := badTopologyNames(req.Topology); why != "" {
		return streamsRefusal(r.unlessDisabled(protocol.StreamsInvalidTopology), &why)
	}
	return streamsRefusal(r.unlessDisabled(refusedTopic), nil)
}

func checkTopologyDescriptionUpdate(r *Request, req *kmsg.StreamsGroupTopologyDescriptionUpdateRequest) kmsg.Response {
	if r.may(acl.Read, acl.Group, req.Group) {
		return nil
	}
	return failed(req, r.unlessDisabled(refusedGroup))
}

// The topics of a share session are authorized each time they are used, by checkTopicID.

func checkShareFetch(r *Request, req *kmsg.ShareFetchRequest) kmsg.Response {
	return r.checkShareSession(req, req.GroupID)
}

func checkShareAcknowledge(r *Request, req *kmsg.ShareAcknowledgeRequest) kmsg.Response {
	return r.checkShareSession(req, req.GroupID)
}

func (r *Request) checkShareSession(req kmsg.Request, group *string) kmsg.Response {
	switch {
	case group == nil:
		return failed(req, r.unlessDisabled(protocol.InvalidRequest))
	case !r.may(acl.Read, acl.Group, *group):
		return failed(req, r.unlessDisabled(refusedGroup))
	}
	return nil
}

// checkFindCoordinator requires Describe on the group or transactional id. Finding a share
// coordinator requires ClusterAction.
func checkFindCoordinator(r *Request, req *kmsg.FindCoordinatorRequest) kmsg.Response {
	kind, refused := acl.Group, refusedGroup
	switch coordinator.KeyType(req.CoordinatorType) {
	case coordinator.KeyGroup:
	case coordinator.KeyTransaction:
		kind, refused = acl.TransactionalID, protocol.TransactionalIDAuthorizationFailed
	default:
		if r.mayCluster(acl.ClusterAction) {
			return nil
		}
		code := protocol.ClusterAuthorizationFailed
		if r.Version < 6 { // these versions have no other key type
			code = protocol.InvalidRequest
		}
		return foundCoordinators(r.Version, coordinator.NotFound(coordinatorKeys(req), code))
	}
	if r.Version < 4 {
		if r.may(acl.Describe, kind, req.CoordinatorKey) {
			return nil
		}
		return foundCoordinators(r.Version, coordinator.NotFound([]string{req.CoordinatorKey}, refused))
	}
	var withheld []string
	req.CoordinatorKeys = slices.DeleteFunc(req.CoordinatorKeys, func(key string) bool {
		if r.may(acl.Describe, kind, key) {
			return false
		}
		withheld = append(withheld, key)
		return true
	})
	if len(withheld) > 0 {
		r.editResponse(func(resp kmsg.Response) {
			f := resp.(*kmsg.FindCoordinatorResponse)
			for _, c := range foundCoordinators(r.Version, coordinator.NotFound(withheld, refused)).Coordinators {
				c.ErrorMessage = new(string) // as in Kafka
				f.Coordinators = append(f.Coordinators, c)
			}
		})
	}
	return responseIfEmpty(req, len(req.CoordinatorKeys) > 0) // the handler would create the internal topic even for a request without keys
}
