package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/client/command"
	"kserver/security/acl"
)

// deniedKinds maps the authorization errors to the kinds of resource, which are named as the flags of acl add.
var deniedKinds = map[*kerr.Error]string{
	kerr.TopicAuthorizationFailed: "topic", kerr.GroupAuthorizationFailed: "group",
	kerr.TransactionalIDAuthorizationFailed: "transactional-id", kerr.ClusterAuthorizationFailed: "cluster",
}

// neededOperations lists what a command needs, by its name and, where that matters, the kind of resource. Any other command needs
// describe, or alter on the cluster if it makes changes.
var neededOperations = map[string]string{
	"topic create/topic": "create", "topic delete/topic": "delete", "topic delete-records/topic": "delete",
	"topic describe/topic": "describe describe_configs", "topic alter/topic": "alter alter_configs",
	"topic protect": "describe_configs alter_configs", "topic unprotect": "describe_configs alter_configs",
	"produce": "write", "consume": "read",
	"group delete/group": "delete", "group reset-offsets": "read", "transaction abort/transactional-id": "write",
	"transaction abort-hanging/topic": "read", "transaction abort-hanging/cluster": "describe alter",
	"config get": "describe_configs", "config set": "alter_configs", "config unset": "alter_configs",
	"quota list": "describe_configs", "quota set": "alter_configs", "quota unset": "alter_configs",
	"link delete/topic": "delete", "link verify/topic": "read describe_configs", "link verify/cluster": "alter",
	"export": "describe describe_configs", "apply/topic": "create alter alter_configs", "apply/cluster": "alter alter_configs",
}

// embeddedOperations overrides neededOperations for a Runner, whose caller uses only a part of these commands.
var embeddedOperations = map[string]string{"topic describe/topic": "describe", "topic alter/topic": "alter"}

// operationNames spells a list of operations for a sentence.
var operationNames = strings.NewReplacer(" ", " and ", "_configs", "Configs",
	"alter", "Alter", "create", "Create", "delete", "Delete", "describe", "Describe", "read", "Read", "write", "Write")

// askAdministrator is the advice where the missing permission would amount to the whole cluster.
const askAdministrator = "ask an administrator to run this command for you, because the permission for it amounts to the whole cluster"

// suggestACL adds to an authorization error the resources that were denied, and the commands that grant access.
// The broker's error names neither the resource nor the operation.
func (s *session) suggestACL(err error, args []string) error {
	code, _ := errors.AsType[*kerr.Error](client.Cause(err))
	kind := deniedKinds[code]
	if kind == "" {
		return err
	}
	name, ops := short(s.cmd), "describe"
	if name == "produce" {
		kind = "topic" // a producer id is denied on the cluster, but write on any topic allows it
	}
	if kind == "cluster" && s.cmd.Flags().Lookup("dry-run") != nil {
		ops = "alter"
	}
	ops = cmp.Or(neededOperations[name+"/"+kind], neededOperations[name], ops)
	if kind == "cluster" && name == "apply" && slices.Contains(flagValues(s.cmd, "dry-run"), "true") {
		ops = "describe describe_configs" // alter would let the user change all ACLs
	}
	if kind == "topic" && name == "apply" && slices.Contains(flagValues(s.cmd, "prune"), "topics") {
		ops += " delete"
	}
	givesControl := func(op string) bool { return wholeClusterOperations[op] != "" }
	wholeCluster := kind == "cluster" && slices.ContainsFunc(strings.Fields(ops), givesControl)
	if s.embedded != nil {
		ops = cmp.Or(embeddedOperations[name+"/"+kind], ops)
		resources := s.deniedResources(err, kind, ops, args)
		needs := operationNames.Replace(ops) + " on the " + kind + " " + strings.Join(resources, ", ")
		return &command.Denied{Needs: strings.TrimSpace(needs), WholeCluster: wholeCluster, Cause: err}
	}
	if wholeCluster {
		return &client.Failure{Code: client.ExitCode(err), Message: err.Error() + "\nkserver: " + askAdministrator, Cause: err}
	}
	message, user := err.Error(), command.Quote(cmp.Or(s.conn.User(), "USER"))
	for _, resource := range s.deniedResources(err, kind, ops, args) {
		if resource == acl.Wildcard {
			continue // its ACL would match all names
		}
		what, flag := kind+" "+visible(resource), "--"+kind+" "+command.Quote(visible(resource))
		if kind == "cluster" {
			what, flag = "the cluster", "--cluster"
		}
		message += fmt.Sprintf("\nkserver: no access to %s; unless an ACL denies it, an administrator can allow it with: "+
			"kserver acl add --user %s %s %s", what, user, flag, ops)
	}
	if s.conn.SignsOn() {
		message += "\nkserver: USER may also be one of your groups; kserver whoami shows them, and the ACLs that decide"
	}
	return &client.Failure{Code: client.ExitCode(err), Message: message, Cause: err}
}

// deniedResources returns the names from the command line, or else from the error, or else a placeholder.
func (s *session) deniedResources(err error, kind, ops string, args []string) []string {
	names := flagValues(s.cmd, kind)
	switch use := strings.Fields(s.cmd.Use); {
	case kind == "cluster":
		return []string{""}
	case len(use) > 1 && strings.Contains(use[1], strings.ToUpper(kind)):
		names = args
	case len(args) > 1 && strings.TrimSuffix(args[0], "s") == kind: // as in config get topic NAME
		names = args[1:2]
	}
	if kind == "topic" && len(names) > 0 {
		names = deniedTopics(s.cluster, names, ops)
	} else if name, ok := strings.CutPrefix(client.Subject(err), kind+" "); ok && len(names) != 1 {
		names = []string{name}
	}
	if len(names) == 0 {
		return []string{strings.ToUpper(kind)}
	}
	return names
}

// flagValues returns the values of a flag, if the command has it.
func flagValues(cmd *cobra.Command, name string) []string {
	f := cmd.Flags().Lookup(name)
	if f == nil || !f.Changed {
		return nil
	}
	if list, ok := f.Value.(pflag.SliceValue); ok {
		return slices.Clone(list.GetSlice())
	}
	return []string{f.Value.String()}
}

// deniedTopics returns the topics, given as NAME or NAME:PARTITIONS, on which the broker does not confirm all operations.
func deniedTopics(cc *clusterClient, given []string, ops string) (names []string) {
	for _, text := range given {
		scope, _ := parseScope(text)
		names = append(names, scope.topic)
	}
	ctx, cancel := cc.optional(cc.signals)
	defer cancel()
	topics, _ := cc.topicAccess(ctx, names) // without an answer, all remain
	needed, _ := parseOperations(strings.Fields(ops))
	for _, t := range topics {
		allowed := kadm.DecodeACLOperations(t.AuthorizedOperations)
		if t.ErrorCode == 0 && !slices.ContainsFunc(needed, func(op kmsg.ACLOperation) bool { return !slices.Contains(allowed, op) }) {
			names = slices.DeleteFunc(names, func(name string) bool { return name == deref(t.Topic) })
		}
	}
	return names
}

// topicAccess returns the error code and the authorized operations of each topic, sorted by name. It creates no topic.
func (cc *clusterClient) topicAccess(ctx context.Context, names []string) ([]kmsg.MetadataResponseTopic, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation, req.IncludeTopicAuthorizedOperations = false, true
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := req.RequestWith(ctx, cc.cl)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(resp.Topics, func(a, b kmsg.MetadataResponseTopic) int { return strings.Compare(deref(a.Topic), deref(b.Topic)) })
	return resp.Topics, nil
}

// checkGroupAccess returns the error that the broker would return for an operation on a group, if it reveals that.
func (cc *clusterClient) checkGroupAccess(ctx context.Context, group string, op kmsg.ACLOperation) error {
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups, req.IncludeAuthorizedOperations = []string{group}, true
	resp, err := req.RequestWith(ctx, cc.cl)
	if err != nil || len(resp.Groups) == 0 {
		return err
	}
	err = checkAuthorized(kadm.DecodeACLOperations(resp.Groups[0].AuthorizedOperations), op, kerr.GroupAuthorizationFailed)
	if resp.Groups[0].ErrorCode == kerr.GroupAuthorizationFailed.Code {
		err = kerr.GroupAuthorizationFailed
	}
	return client.ResponseError("group "+group, err, "")
}
