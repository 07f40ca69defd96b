package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/security/acl"
)

const aclHelp = `List, add and remove ACLs (access control lists). An ACL allows or denies a user operations on a topic, a
group, a transactional id or the cluster. An operation that no ACL allows is denied. A deny ACL takes
precedence over allow ACLs.

--user Group:NAME means all users whose OAuth token has the group NAME. --group means a consumer group.

These are the operations for each resource type:

  topic              read write create delete alter describe describe_configs alter_configs
  group              read delete describe describe_configs alter_configs
  transactional id   write describe
  cluster            create alter describe cluster_action describe_configs alter_configs idempotent_write

The word all means every operation. A user who may read, write, delete or alter a resource may also describe
it. On the cluster, each of alter, alter_configs and cluster_action amounts to control of the whole cluster.
ACLs are enforced only while the brokers have the setting
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer.`

func newACLCommand(environ []string) *cobra.Command {
	cmd := parent(&cobra.Command{
		Use:     "acl",
		Aliases: []string{"acls"},
		Short:   "List, add and remove ACLs",
		Long:    aclHelp,
	})
	c := newConnection(cmd, environ)
	c.outputFlag(cmd)
	cmd.AddCommand(newACLListCommand(c), newACLAddCommand(c), newACLRemoveCommand(c))
	return cmd
}

// aclLine is an ACL as the commands show it.
type aclLine struct {
	Principal  string `json:"principal"`
	Host       string `json:"host"`
	Permission string `json:"permission"`
	Operation  string `json:"operation"`
	Resource   string `json:"resource"`
	Name       string `json:"name"`
	Pattern    string `json:"pattern"`
}

func newACLLine(kind kmsg.ACLResourceType, name string, pattern kmsg.ACLResourcePatternType, principal, host string, op kmsg.ACLOperation, permission kmsg.ACLPermissionType) aclLine {
	return aclLine{
		Principal: principal, Host: host, Permission: strings.ToLower(permission.String()), Operation: strings.ToLower(op.String()),
		Resource: strings.ToLower(kind.String()), Name: name, Pattern: strings.ToLower(pattern.String()),
	}
}

func showACLs(out *output, lines []aclLine) error {
	slices.SortFunc(lines, func(a, b aclLine) int {
		return cmp.Or(strings.Compare(a.Resource, b.Resource), strings.Compare(a.Name, b.Name), strings.Compare(a.Pattern, b.Pattern),
			strings.Compare(a.Principal, b.Principal), strings.Compare(a.Operation, b.Operation), strings.Compare(a.Host, b.Host), strings.Compare(a.Permission, b.Permission))
	})
	return out.show(lines, func(w io.Writer) error {
		var rows [][]string
		for _, l := range lines {
			rows = append(rows, []string{l.Resource, l.Name, l.Pattern, l.Principal, l.Host, l.Permission, l.Operation})
		}
		return Table(w, "RESOURCE NAME PATTERN PRINCIPAL HOST PERMISSION OPERATION", rows)
	})
}

var aclResourceTypes = []string{"topic", "group", "transactional-id", "cluster"}

// aclFlags select the principal and the resource of ACLs.
type aclFlags struct {
	user, host, topic, group, transaction string
	cluster, prefixed, deny               bool
	resourceType                          string // only for acl remove
}

func (a *aclFlags) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.SortFlags = false
	f.StringVar(&a.user, "user", "", "ACLs for the user with this `name` or principal, or for Group:NAME; * means all users")
	f.StringVar(&a.host, "host", "", "ACLs for clients at this IP `address` or in this subnet only")
	f.StringVar(&a.topic, "topic", "", "ACLs on the topic with this `name`; * means all topics")
	f.StringVar(&a.group, "group", "", "ACLs on the group with this `name`; * means all groups")
	f.StringVar(&a.transaction, "transactional-id", "", "ACLs on this transactional `id`; * means all ids")
	f.BoolVar(&a.cluster, "cluster", false, "ACLs on the cluster resource")
	f.BoolVar(&a.prefixed, "prefixed", false, "prefixed ACLs: treat the resource name as a prefix")
}

// resource returns the resource that the flags name. If they name none, kind is --resource-type or ACLResourceTypeAny.
func (a *aclFlags) resource() (kind kmsg.ACLResourceType, name *string, err error) {
	kind = kmsg.ACLResourceTypeAny
	for _, r := range []struct {
		kind kmsg.ACLResourceType
		name *string
	}{{kmsg.ACLResourceTypeTopic, &a.topic}, {kmsg.ACLResourceTypeGroup, &a.group}, {kmsg.ACLResourceTypeTransactionalId, &a.transaction}, {kmsg.ACLResourceTypeCluster, nil}} {
		if r.name != nil && *r.name == "" || r.name == nil && !a.cluster {
			continue
		}
		if kind != kmsg.ACLResourceTypeAny {
			return kind, name, client.Usagef("give one of --topic, --group, --transactional-id and --cluster")
		}
		if kind, name = r.kind, r.name; name == nil {
			name = new("kafka-cluster")
		}
	}
	switch {
	case a.prefixed && (name == nil || a.cluster):
		err = client.Usagef("--prefixed requires --topic, --group or --transactional-id")
	case a.resourceType != "" && name != nil:
		err = client.Usagef("--resource-type cannot be combined with --topic, --group, --transactional-id or --cluster")
	case slices.Contains(aclResourceTypes, a.resourceType):
		kind, err = kmsg.ParseACLResourceType(a.resourceType)
	case a.resourceType != "":
		err = client.Usagef("--resource-type %s: give one of %s", a.resourceType, strings.Join(aclResourceTypes, ", "))
	}
	return kind, name, err
}

func (a *aclFlags) pattern() kmsg.ACLResourcePatternType {
	if a.prefixed {
		return kmsg.ACLResourcePatternTypePrefixed
	}
	return kmsg.ACLResourcePatternTypeLiteral
}

// filter returns the ACL filter for the flags, without the principal.
func (a *aclFlags) filter() (kmsg.DeleteACLsRequestFilter, error) {
	f := kmsg.NewDeleteACLsRequestFilter()
	kind, name, err := a.resource()
	f.ResourceType, f.ResourceName, f.ResourcePatternType = kind, name, kmsg.ACLResourcePatternTypeAny
	if name != nil {
		f.ResourcePatternType = a.pattern()
	}
	f.Operation, f.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	a.host = cmp.Or(strings.TrimPrefix(a.host, "/"), a.host) // as group describe shows it
	if a.host != "" {
		f.Host = &a.host
	}
	return f, err
}

// parseOperations reads the operations of the command line.
func parseOperations(words []string) (ops []kmsg.ACLOperation, err error) {
	for _, word := range words {
		op, err := kmsg.ParseACLOperation(word)
		if err != nil || op < kmsg.ACLOperationAll {
			return nil, client.Usagef("unknown operation %s; kserver acl --help lists the operations", word)
		}
		ops = append(ops, op)
	}
	return ops, nil
}

func newACLListCommand(c *connection) *cobra.Command {
	var a aclFlags
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List all ACLs, or the ACLs of a user or resource",
		Long: "List all ACLs, or those that apply to a user, host or resource, also through a prefix, a subnet or *.\n" +
			"JSON has only the ACLs with the given names, which are those that kserver acl remove selects.",
		Example: "  kserver acl list --topic orders",
		Args:    exactly(),
	}
	a.add(cmd)
	check := func([]string) error {
		_, err := a.filter()
		return err
	}
	cmd.RunE = c.admin(check, func(ctx context.Context, s *session, _ []string) error {
		lines, wider, err := s.cluster.findACLs(ctx, a)
		if err != nil {
			return err
		}
		if s.out.format != outputJSON {
			lines = append(lines, wider...)
		}
		return showACLs(s.out, lines)
	})
	return cmd
}

// describe returns the DescribeAcls request for all ACLs that apply to the resource of the flags.
func (a *aclFlags) describe() kmsg.DescribeACLsRequest {
	f, _ := a.filter()
	req := kmsg.NewDescribeACLsRequest()
	req.ResourceType, req.ResourceName, req.ResourcePatternType = f.ResourceType, f.ResourceName, f.ResourcePatternType
	req.Operation, req.PermissionType = f.Operation, f.PermissionType
	if f.ResourceName != nil {
		req.ResourcePatternType = kmsg.ACLResourcePatternTypeMatch
	}
	return req
}

// findACLs returns the ACLs that the flags name, and those that also apply through a prefix, a subnet or a wildcard. --user is a name
// if such ACLs exist for that name, and otherwise a principal. So removing the ACLs of User:User:ann leaves those of User:ann.
func (cc *clusterClient) findACLs(ctx context.Context, a aclFlags) (named, wider []aclLine, _ error) {
	req := a.describe()
	all, err := cc.describeACLs(ctx, req)
	selected := func(l aclLine, principal string) bool {
		return (a.user == "" || l.Principal == principal) && (a.host == "" || l.Host == a.host) &&
			(req.ResourceName == nil || l.Name == *req.ResourceName && l.rule().Pattern == acl.Pattern(a.pattern()))
	}
	principal := a.user
	if slices.ContainsFunc(all, func(l aclLine) bool { return selected(l, userPrefix+a.user) }) {
		principal = userPrefix + a.user
	}
	named, hosts := []aclLine{}, (&acl.Binding{Host: a.host}).Hosts()
	for _, l := range all {
		user := a.user == "" || slices.Contains([]string{a.user, userPrefix + a.user, userPrefix + acl.Wildcard}, l.Principal)
		switch r := l.rule(); {
		case selected(l, principal):
			named = append(named, l)
		case user && (a.host == "" || l.Host == a.host || l.Host == acl.Wildcard || r.Hosts().Overlaps(hosts)):
			wider = append(wider, l)
		}
	}
	return named, wider, err
}

// mayBePrincipal reports whether only the stored ACLs can tell what --user means.
func (a *aclFlags) mayBePrincipal() bool { return strings.Contains(a.user, ":") }

// principal returns the principal that --user selects for the operations of filters, or nil for all. named is from findACLs.
func (a *aclFlags) principal(named []aclLine, filters []kmsg.DeleteACLsRequestFilter) *string {
	asName := userPrefix + a.user
	switch {
	case a.user == "":
		return nil
	case !a.mayBePrincipal():
		return &asName
	}
	for _, l := range named {
		for _, f := range filters {
			operation := f.Operation == kmsg.ACLOperationAny || f.Operation == l.creation().Operation
			permission := f.PermissionType == kmsg.ACLPermissionTypeAny || f.PermissionType == l.creation().PermissionType
			if l.Principal == asName && operation && permission {
				return &asName
			}
		}
	}
	return &a.user
}

// describeACLs lists the ACLs that match req.
func (cc *clusterClient) describeACLs(ctx context.Context, req kmsg.DescribeACLsRequest) ([]aclLine, error) {
	if err := cc.need(ctx, "listing ACLs", kmsg.DescribeACLs); err != nil {
		return nil, err
	}
	resp, err := req.RequestWith(ctx, cc.cl)
	if err != nil {
		return nil, err
	}
	if err := brokerError("ACLs", resp.ErrorCode, resp.ErrorMessage); err != nil {
		return nil, err
	}
	lines := []aclLine{}
	for _, r := range resp.Resources {
		for _, rule := range r.ACLs {
			lines = append(lines, newACLLine(r.ResourceType, r.ResourceName, r.ResourcePatternType, rule.Principal, rule.Host, rule.Operation, rule.PermissionType))
		}
	}
	return lines, nil
}

// deleteACLs removes exactly these ACLs.
func (cc *clusterClient) deleteACLs(ctx context.Context, lines []aclLine) error {
	if len(lines) == 0 {
		return nil
	}
	req := kmsg.NewPtrDeleteACLsRequest()
	for _, l := range lines {
		c := l.creation()
		req.Filters = append(req.Filters, kmsg.DeleteACLsRequestFilter{
			ResourceType: c.ResourceType, ResourceName: &c.ResourceName, ResourcePatternType: c.ResourcePatternType,
			Principal: &c.Principal, Host: &c.Host, Operation: c.Operation, PermissionType: c.PermissionType,
		})
	}
	resp, err := req.RequestWith(ctx, cc.cl)
	for i := 0; err == nil && i < len(resp.Results); i++ {
		err = brokerError("ACLs", resp.Results[i].ErrorCode, resp.Results[i].ErrorMessage)
		for _, match := range resp.Results[i].MatchingACLs {
			err = errors.Join(err, brokerError("ACLs", match.ErrorCode, match.ErrorMessage))
		}
	}
	return err
}

func newACLAddCommand(c *connection) *cobra.Command {
	var a aclFlags
	cmd := &cobra.Command{
		Use:   "add OPERATION...",
		Short: "Add ACLs that allow or deny operations for a user",
		Example: `  kserver acl add --user ann --topic orders read write
  kserver acl add --user ann --group orders- --prefixed read
  kserver acl add --user 'Group:data science' --topic orders read
  kserver acl add --user '*' --topic payments --deny all`,
	}
	a.add(cmd)
	cmd.Flags().BoolVar(&a.deny, "deny", false, "deny the operations, even if other ACLs allow them")
	cmd.Flags().Bool("yes", false, "do not ask on a terminal before an ACL that may lock other users out")
	dryRun := dryRunFlag(cmd)
	req := kmsg.NewPtrCreateACLsRequest()
	check := func(args []string) error {
		f, err := a.filter()
		kind, name := f.ResourceType, f.ResourceName
		switch {
		case err != nil:
			return err
		case principalOf(a.user) == userPrefix, a.user == groupPrefix:
			return client.Usagef("give the user of the ACL with --user")
		case name == nil:
			return client.Usagef("give the resource of the ACL with --topic, --group, --transactional-id or --cluster")
		case len(args) == 0:
			return client.Usagef("give the operations, such as read or write")
		}
		ops, err := parseOperations(args)
		for _, op := range ops {
			r := kmsg.NewCreateACLsRequestCreation()
			r.ResourceType, r.ResourceName, r.ResourcePatternType = kind, *name, a.pattern()
			r.Principal, r.Host, r.Operation, r.PermissionType = principalOf(a.user), cmp.Or(a.host, "*"), op, kmsg.ACLPermissionTypeAllow
			if a.deny {
				r.PermissionType = kmsg.ACLPermissionTypeDeny
			}
			req.Creations = append(req.Creations, r)
		}
		return err
	}
	cmd.RunE = c.admin(check, func(ctx context.Context, s *session, _ []string) error {
		if err := s.cluster.need(ctx, "adding ACLs", kmsg.CreateACLs); err != nil {
			return err
		}
		var acls []aclLine
		for _, r := range req.Creations {
			acls = append(acls,
				newACLLine(r.ResourceType, r.ResourceName, r.ResourcePatternType, r.Principal, r.Host, r.Operation, r.PermissionType))
		}
		s.warnOfNewACLs(ctx, acls)
		if s.warnOfFirstACL(ctx, &a, acls) && !*dryRun {
			if err := s.askConsent("Continue?"); err != nil {
				return err
			}
		}
		ctx, cancel := s.cluster.step() // the answer may have taken longer than --timeout
		defer cancel()
		if *dryRun {
			return s.out.showDryRun(planACLs(ctx, s.cluster, acls, true))
		}
		resp, err := req.RequestWith(ctx, s.cluster.cl)
		if err != nil {
			return err
		}
		for i, line := range acls {
			if i < len(resp.Results) {
				what := fmt.Sprintf("%s %s for %s", line.Permission, line.Operation, line.Principal)
				if err := brokerError(what, resp.Results[i].ErrorCode, resp.Results[i].ErrorMessage); err != nil {
					return err
				}
			}
		}
		return showACLs(s.out, acls)
	})
	return cmd
}

func newACLRemoveCommand(c *connection) *cobra.Command {
	var a aclFlags
	cmd := &cobra.Command{
		Use:     "remove [OPERATION...]",
		Aliases: []string{"rm"},
		Short:   "Remove the ACLs of a user or resource, for all operations or the given ones",
		Example: `  kserver acl remove --user ann --topic orders write
  kserver acl remove --user ann --topic orders --host '*' --deny read
  kserver acl remove --user ann --resource-type group
  kserver acl remove --user ann`,
	}
	a.add(cmd)
	cmd.Flags().StringVar(&a.resourceType, "resource-type", "",
		"with --user: remove only the ACLs on resources of this `type`: "+strings.Join(aclResourceTypes, ", "))
	completeWith(cmd, "resource-type", aclResourceTypes...)
	allow := cmd.Flags().Bool("allow", false, "remove only ACLs that allow")
	deny := cmd.Flags().Bool("deny", false, "remove only ACLs that deny")
	dryRun := dryRunFlag(cmd)
	req := kmsg.NewPtrDeleteACLsRequest()
	check := func(args []string) error {
		f, err := a.filter()
		if err != nil {
			return err
		}
		for _, name := range []string{"user", "host", "topic", "group", "transactional-id", "resource-type"} {
			if flag := cmd.Flag(name); flag.Changed && flag.Value.String() == "" { // such as a variable that is not set
				return client.Usagef("--%s is empty; to remove ACLs whatever its value, leave it out", name)
			}
		}
		if a.user == "" && f.ResourceName == nil {
			return client.Usagef("select the ACLs to remove with --user, --topic, --group, --transactional-id or --cluster")
		}
		if *allow && !*deny {
			f.PermissionType = kmsg.ACLPermissionTypeAllow
		} else if *deny && !*allow {
			f.PermissionType = kmsg.ACLPermissionTypeDeny
		}
		ops, err := parseOperations(args)
		if len(args) == 0 {
			ops = []kmsg.ACLOperation{kmsg.ACLOperationAny}
		}
		for _, op := range ops {
			f.Operation = op
			req.Filters = append(req.Filters, f)
		}
		return err
	}
	cmd.RunE = c.admin(check, func(ctx context.Context, s *session, _ []string) error {
		if err := s.cluster.need(ctx, "removing ACLs", kmsg.DeleteACLs); err != nil {
			return err
		}
		named, wider, err := s.cluster.findACLs(ctx, a)
		if err != nil && a.mayBePrincipal() { // otherwise they serve only for a hint
			return err
		}
		principal := a.principal(named, req.Filters)
		for i := range req.Filters {
			req.Filters[i].Principal = principal
		}
		if *dryRun {
			acls := []aclLine{}
			for _, f := range req.Filters {
				found, err := s.cluster.describeACLs(ctx, kmsg.DescribeACLsRequest{
					ResourceType: f.ResourceType, ResourceName: f.ResourceName, ResourcePatternType: f.ResourcePatternType,
					Principal: f.Principal, Host: f.Host, Operation: f.Operation, PermissionType: f.PermissionType,
				})
				if err != nil {
					return err
				}
				acls = append(acls, found...)
			}
			return s.out.showDryRun(planACLs(ctx, s.cluster, acls, false))
		}
		resp, err := req.RequestWith(ctx, s.cluster.cl)
		if err != nil {
			return err
		}
		lines := []aclLine{}
		for _, result := range resp.Results {
			if err := brokerError("ACLs", result.ErrorCode, result.ErrorMessage); err != nil {
				return err
			}
			for _, r := range result.MatchingACLs {
				lines = append(lines, newACLLine(r.ResourceType, r.ResourceName, r.ResourcePatternType, r.Principal, r.Host, r.Operation, r.PermissionType))
			}
		}
		if len(wider) > 0 {
			s.out.note("kept %s that may apply too; see kserver acl list", count(len(wider), "other ACL"))
		}
		return showACLs(s.out, lines)
	})
	return cmd
}
