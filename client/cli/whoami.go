package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/protocol/operations"
	"kserver/security/acl"
)

func newWhoamiCommand(environ []string) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "whoami [OPERATION...]",
		Short: "Show your user and groups, and which ACL allows or denies an operation",
		Long: `Show your user and your groups, as a broker sees them. If you name a resource, also show which operations
you may perform on it, and the ACLs or the setting that decide. This needs no permission.`,
		Example: "  kserver whoami\n  kserver whoami --topic shop-carts\n  kserver whoami --group shop-checkout read",
	}
	c := newConnection(cmd, environ)
	c.outputFlag(cmd)
	var a aclFlags
	cmd.Flags().StringVar(&a.topic, "topic", "", "show your permissions on the topic with this `name`")
	cmd.Flags().StringVar(&a.group, "group", "", "show your permissions on the consumer group with this `name`")
	cmd.Flags().StringVar(&a.transaction, "transactional-id", "", "show your permissions on this transactional `id`")
	cmd.Flags().BoolVar(&a.cluster, "cluster", false, "show your permissions on the cluster")
	var what operations.DescribeIdentity
	var ops []kmsg.ACLOperation
	check := func(args []string) error {
		kind, name, err := a.resource()
		switch {
		case err != nil:
			return err
		case name != nil:
			what = operations.DescribeIdentity{Resource: int8(kind), Name: *name}
		case len(args) > 0:
			return client.Usagef("whoami %s: give one of --topic, --group, --transactional-id and --cluster", args[0])
		}
		ops, err = parseOperations(args)
		for _, op := range ops {
			if op != kmsg.ACLOperationAll && !acl.Resource(kind).Supported().Has(acl.Operation(op)) {
				return client.Usagef("%s is not an operation of this resource; kserver acl --help lists them", strings.ToLower(op.String()))
			}
		}
		return err
	}
	cmd.RunE = c.admin(check, func(ctx context.Context, s *session, _ []string) error {
		who, err := client.DescribeIdentity(ctx, s.cluster.cl, what)
		if errors.Is(err, client.ErrUnsupported) {
			return client.Failf(client.ExitUnsupported, "whoami needs brokers with kserver 0.10.0 or later")
		}
		if err != nil {
			return err
		}
		if len(ops) > 0 && !slices.Contains(ops, kmsg.ACLOperationAll) {
			who.Permissions = slices.DeleteFunc(who.Permissions, func(p operations.Permission) bool {
				return !slices.ContainsFunc(ops, func(op kmsg.ACLOperation) bool { return strings.EqualFold(op.String(), p.Operation) })
			})
		}
		return s.out.show(who, func(w io.Writer) error { return writeIdentity(w, &who) })
	})
	return cmd
}

func writeIdentity(w io.Writer, who *operations.Identity) error {
	var text strings.Builder
	fmt.Fprintf(&text, "%s at %s", visible(who.Principal), visible(who.Address))
	if who.Mechanism != "" {
		fmt.Fprintf(&text, ", logged in with %s", visible(who.Mechanism))
	}
	text.WriteString("\n")
	for _, group := range who.Groups { // one on each line, because a name may contain any separator
		fmt.Fprintf(&text, "%s:%s\n", acl.GroupType, visible(group))
	}
	if len(who.Groups) == 0 {
		text.WriteString("no groups\n")
	}
	var rows [][]string
	for _, p := range who.Permissions {
		result := "denied"
		if p.Allowed {
			result = "allowed"
		}
		for _, reason := range p.Reasons {
			rows = append(rows, []string{p.Operation, result, reason})
		}
	}
	if len(rows) > 0 {
		text.WriteString("\n")
		_ = Table(&text, "OPERATION RESULT REASON", rows) // a Builder never fails
	}
	_, err := io.WriteString(w, text.String())
	return err
}
