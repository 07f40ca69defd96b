package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.yaml.in/yaml/v3"

	"kserver/client"
)

const exportHelp = `Print the topics with their own settings, the users, the ACLs and the quotas as YAML, for kserver apply. The
same state always gives the same file. Passwords, internal topics, _schemas and the throttles of reassignments
are left out, and so is the section acls if the cluster has no authorizer.

"inherited" lists what a topic has from its brokers, if that is not Kafka's default and decides which
records it accepts and keeps. kserver apply sets such a value on a new topic that would get another.
Values that Kafka 4 refuses, such as Redpanda's delete.retention.ms=-1, are translated.

The command fails if ACLs hide anything from you, or may do so. With --partial it prints what you may
see, and lists the rest under "incomplete". kserver apply deletes nothing with such a file.`

func newExportCommand(environ []string) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "export",
		Short:   "Print topics, their settings, users, ACLs and quotas as YAML",
		Long:    exportHelp,
		Example: "  kserver export > cluster.yaml",
		Args:    exactly(),
	}
	c := newConnection(cmd, environ)
	c.output = outputTable
	partial := cmd.Flags().Bool("partial", false, "print what you may see, even if ACLs hide something")
	cmd.RunE = c.admin(nil, func(ctx context.Context, s *session, _ []string) error {
		m, hidden, err := export(ctx, s.cluster)
		if err != nil {
			return err
		}
		if len(hidden.errs) > 0 && !*partial {
			hidden.add(errors.New("nothing was exported; --partial exports what you may see"))
			return hidden.err()
		}
		for _, err := range hidden.errs {
			m.Incomplete = append(m.Incomplete, err.Error())
			s.out.note("warning: the file is incomplete: %v", err)
		}
		if m.Users == nil {
			s.out.note("the file lacks the users, because the cluster does not list them")
		}
		var uncarried, translated []string
		for _, t := range m.Topics {
			uncarried, translated = append(uncarried, t.uncarried...), append(translated, t.translate()...)
		}
		if slices.Sort(translated); len(translated) > 0 {
			s.out.note("the file has Kafka's form of these values: %s", visible(strings.Join(slices.Compact(translated), ", ")))
		}
		if slices.Sort(uncarried); len(uncarried) > 0 {
			s.out.note("the file lacks these inherited values: %s", strings.Join(slices.Compact(uncarried), ", "))
		}
		enc := yaml.NewEncoder(cmd.OutOrStdout())
		enc.SetIndent(2)
		return cmp.Or(enc.Encode(m), enc.Close())
	})
	return cmd
}

// export returns the state of the cluster, and the reasons why it is incomplete.
func export(ctx context.Context, cc *clusterClient) (m Manifest, hidden tally, err error) {
	if m.ACLs, err = cc.visibleACLs(ctx, &hidden); err != nil {
		return m, hidden, err
	}
	details, err := cc.adm.ListTopicsWithInternal(ctx)
	if err != nil {
		return m, hidden, err
	}
	names := slices.DeleteFunc(details.Names(), func(name string) bool { return isSystemTopic(details[name]) })
	if m.Topics, err = cc.readTopics(ctx, details, names, &hidden); err != nil {
		return m, hidden, err
	}
	if m.Quotas, err = cc.readQuotas(ctx); errors.Is(err, kerr.ClusterAuthorizationFailed) {
		hidden.add(err)
		err = nil
	}
	for _, q := range m.Quotas {
		if user := q.Entity.User; user != nil {
			*user = exportedName(*user)
		}
	}
	if err == nil {
		m.Users, err = cc.exportUsers(ctx)
	}
	return m, hidden, err
}

// exportedName returns the text that apply reads as this user's name. apply removes one userPrefix.
func exportedName(user string) string {
	if userName(user) != user {
		return userPrefix + user
	}
	return user
}

// exportUsers returns the names of the users. It returns nil if the cluster does not list them, as managed services may not.
func (cc *clusterClient) exportUsers(ctx context.Context) ([]manifestUser, error) {
	stored, err := cc.readUsers(ctx)
	if errors.Is(err, kerr.ClusterAuthorizationFailed) || client.ExitCode(err) == client.ExitUnsupported {
		return nil, nil
	}
	users := []manifestUser{}
	for _, u := range stored.Sorted() {
		users = append(users, manifestUser{Name: exportedName(u.User)})
	}
	return users, err
}

// visibleACLs returns the ACLs, or nil if there is no authorizer. It adds to hidden what they hide from the caller.
func (cc *clusterClient) visibleACLs(ctx context.Context, hidden *tally) ([]manifestACL, error) {
	acls, err := cc.describeACLs(ctx, new(aclFlags).describe())
	switch {
	case errors.Is(err, kerr.SecurityDisabled):
		return nil, nil
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		hidden.add(fmt.Errorf("%w; so it is also unknown whether they hide topics", err))
		return nil, nil
	case err != nil:
		return nil, err
	}
	return groupACLs(acls), cc.findHiddenTopics(ctx, acls, []string{""}, hidden)
}

// isSystemTopic reports whether a topic belongs to the brokers or to a schema registry.
func isSystemTopic(t kadm.TopicDetail) bool { return t.IsInternal || t.Topic == schemasTopic }

// findHiddenTopics adds the topics with these prefixes that the caller may not describe. Brokers omit them from the list of all topics.
func (cc *clusterClient) findHiddenTopics(ctx context.Context, acls []aclLine, prefixes []string, hidden *tally) error {
	probes, _, err := probeNames(acls, "topic")
	if err != nil {
		return err
	}
	maps.DeleteFunc(probes, func(name, _ string) bool { return !hasAnyPrefix(name, prefixes) })
	topics, err := cc.topicAccess(ctx, slices.Collect(maps.Keys(probes)))
	for _, t := range topics {
		if t.ErrorCode == kerr.TopicAuthorizationFailed.Code {
			hidden.add(client.ResponseError(probes[deref(t.Topic)], kerr.TopicAuthorizationFailed, "hidden by ACLs"))
		}
	}
	return err
}

// readTopics returns the named topics with their own settings. It leaves out those that it cannot read, and adds them to failures.
func (cc *clusterClient) readTopics(
	ctx context.Context, details kadm.TopicDetails, names []string, failures *tally,
) ([]ManifestTopic, error) {
	topics := []ManifestTopic{}
	for names := range slices.Chunk(names, 500) {
		req, partitions := kmsg.NewPtrDescribeConfigsRequest(), make(kadm.TopicsSet)
		for _, name := range names {
			r := kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name}
			req.Resources = append(req.Resources, r)
			partitions.Add(name, details[name].Partitions.Numbers()...)
		}
		resp, err := req.RequestWith(ctx, cc.cl)
		if err != nil {
			return nil, err
		}
		if len(resp.Resources) != len(names) {
			return nil, client.Failf(client.ExitFailed, "the broker described %d of %d topics", len(resp.Resources), len(names))
		}
		moving, err := cc.adm.ListPartitionReassignments(ctx, partitions)
		if err != nil && !errors.Is(client.Cause(err), kerr.ClusterAuthorizationFailed) {
			return nil, err
		}
		for _, r := range resp.Resources {
			d := details[r.ResourceName]
			if !failures.add(client.TopicError(r.ResourceName, cmp.Or(d.Err, kerr.ErrorForCode(r.ErrorCode)), deref(r.ErrorMessage))) {
				continue
			}
			t := ManifestTopic{Name: d.Topic, Partitions: int32(len(d.Partitions)), Replicas: math.MaxInt16, Config: map[string]string{}}
			for _, p := range d.Partitions { // during a reassignment, a partition has its old and its new replicas
				t.Replicas = min(t.Replicas, int16(len(p.Replicas)-len(moving[t.Name][p.Partition].RemovingReplicas)))
			}
			t.Inherited, t.described, t.obsolete = map[string]string{}, map[string]string{}, map[string]string{}
			for _, c := range r.Configs {
				own := c.Source == kmsg.ConfigSourceDynamicTopicConfig
				if c.Value != nil {
					t.described[c.Name] = *c.Value
				}
				switch {
				case c.Name == leaderReplicasKey || c.Name == followerReplicasKey:
				case c.Value == nil && (!own || removedKeys[c.Name] != nil): // Kafka hides the values of keys that it does not know
				case !own && carriedDefaults[c.Name] != "":
					if !sameValue(*c.Value, carriedDefaults[c.Name]) {
						t.Inherited[c.Name] = *c.Value
					}
				case !own:
					if c.Source != kmsg.ConfigSourceDefaultConfig {
						t.uncarried = append(t.uncarried, c.Name+"="+*c.Value)
					}
				case c.Value == nil:
					failures.add(fmt.Errorf("topic %s: the broker hides the value of %s", t.Name, c.Name))
				case c.ReadOnly && c.ConfigType == 0: // no cluster would accept it for a new topic
					t.obsolete[c.Name] = *c.Value
				default:
					t.Config[c.Name] = *c.Value
				}
			}
			topics = append(topics, t)
		}
	}
	slices.SortFunc(topics, func(a, b ManifestTopic) int { return strings.Compare(a.Name, b.Name) })
	return topics, nil
}

// groupACLs sorts ACLs, and joins those that differ only in the operation.
func groupACLs(lines []aclLine) []manifestACL {
	key := func(l aclLine) []string {
		return []string{l.Principal, l.Resource, l.Name, l.Pattern, l.Host, l.Permission}
	}
	slices.SortFunc(lines, func(a, b aclLine) int {
		return cmp.Or(slices.Compare(key(a), key(b)), cmp.Compare(a.Operation, b.Operation))
	})
	acls := []manifestACL{}
	for i, l := range lines {
		if i == 0 || !slices.Equal(key(l), key(lines[i-1])) {
			acls = append(acls, manifestACL{
				Principal: l.Principal, Host: l.Host, Permission: l.Permission, Resource: l.Resource, Name: l.Name, Pattern: l.Pattern,
			})
		}
		last := &acls[len(acls)-1]
		last.Operations = append(last.Operations, l.Operation)
	}
	return acls
}

func (cc *clusterClient) readQuotas(ctx context.Context) ([]manifestQuota, error) {
	described, err := cc.adm.DescribeClientQuotas(ctx, false, nil)
	if err != nil {
		return nil, client.ResponseError("quotas", client.Cause(err), "")
	}
	quotas := []manifestQuota{}
	for _, d := range described {
		q := manifestQuota{Entity: newQuotaEntity(d.Entity), Limits: make(map[string]string)}
		for _, v := range d.Values {
			q.Limits[v.Key] = quotaValue(v.Value)
		}
		quotas = append(quotas, q)
	}
	slices.SortFunc(quotas, func(a, b manifestQuota) int { return strings.Compare(a.Entity.String(), b.Entity.String()) })
	return quotas, nil
}
