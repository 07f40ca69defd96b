package cli

import (
	"context"
	"fmt"
	"io"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/client/command"
	"kserver/internal/size"
)

func quotaHelp() string {
	text := `Show and change client quotas, which are enforced per broker. A quota applies to a user, a client
id, both together, or an IP address. The name ` + defaultEntity + ` sets the default for those that have no
quota of their own. These are the quotas:
`
	for _, q := range client.Quotas {
		text += fmt.Sprintf("\n  %-26s %s", q.Key, q.Meaning)
	}
	return text
}

// quotaKeys are the names of the quotas.
func quotaKeys() (keys []string) {
	for _, q := range client.Quotas {
		keys = append(keys, q.Key)
	}
	return keys
}

// defaultEntity is the name of the default user, client ID or IP address, as in Kafka's own tools.
const defaultEntity = "<default>"

func newQuotaCommand(environ []string) *cobra.Command {
	cmd := parent(&cobra.Command{
		Use:     "quota",
		Aliases: []string{"quotas"},
		Short:   "List, set and unset quotas of users, client ids and IP addresses",
		Long:    quotaHelp(),
	})
	c := newConnection(cmd, environ)
	c.outputFlag(cmd)
	cmd.AddCommand(newQuotaListCommand(c), newQuotaSetCommand(c), newQuotaUnsetCommand(c))
	return cmd
}

// quotaEntity identifies the clients that a quota applies to. A nil name is not part of the entity,
// and defaultEntity means the default.
type quotaEntity struct {
	User     *string `json:"user,omitempty" yaml:"user,omitempty"`
	ClientID *string `json:"client_id,omitempty" yaml:"client_id,omitempty"`
	IP       *string `json:"ip,omitempty" yaml:"ip,omitempty"`
}

func (e quotaEntity) String() string {
	var words []string
	for _, p := range []struct {
		kind string
		name *string
	}{{"user", e.User}, {"client-id", e.ClientID}, {"ip", e.IP}} {
		if p.name != nil {
			words = append(words, p.kind+" "+*p.name)
		}
	}
	return strings.Join(words, ", ")
}

// warnOfGroup warns of a new quota that seems to be meant for a group of users.
func (e quotaEntity) warnOfGroup(out *output) {
	if user := deref(e.User); strings.HasPrefix(user, groupPrefix) {
		out.note("warning: groups have no quotas; this one applies only to a user whose name is %q", user)
	}
}

func newQuotaEntity(components kadm.ClientQuotaEntity) quotaEntity {
	var e quotaEntity
	for _, c := range components {
		name := defaultEntity
		if c.Name != nil {
			name = *c.Name
		}
		switch c.Type {
		case "user":
			e.User = &name
		case "client-id":
			e.ClientID = &name
		case "ip":
			e.IP = &name
		}
	}
	return e
}

// components converts the entity for kadm.
func (e quotaEntity) components() kadm.ClientQuotaEntity {
	var out kadm.ClientQuotaEntity
	add := func(kind string, name *string) {
		if name == nil {
			return
		}
		c := kadm.ClientQuotaEntityComponent{Type: kind, Name: name}
		if *name == defaultEntity {
			c.Name = nil
		}
		out = append(out, c)
	}
	add("user", e.User)
	add("client-id", e.ClientID)
	add("ip", e.IP)
	return out
}

func newQuotaListCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the quotas of the cluster",
		Args:    exactly(),
	}
	cmd.RunE = c.admin(nil, func(ctx context.Context, s *session, _ []string) error {
		if err := s.cluster.need(ctx, "listing quotas", kmsg.DescribeClientQuotas); err != nil {
			return err
		}
		described, err := s.cluster.adm.DescribeClientQuotas(ctx, false, nil)
		if err != nil {
			return err
		}
		type quotaLine struct {
			Entity quotaEntity        `json:"entity"`
			Quotas map[string]float64 `json:"quotas"`
		}
		list := []quotaLine{}
		var rows [][]string
		for _, d := range described {
			line := quotaLine{newQuotaEntity(d.Entity), make(map[string]float64)}
			for _, v := range d.Values {
				line.Quotas[v.Key] = v.Value
				rows = append(rows, []string{line.Entity.String(), v.Key, quotaValue(v.Value)})
			}
			list = append(list, line)
		}
		slices.SortFunc(list, func(a, b quotaLine) int { return strings.Compare(a.Entity.String(), b.Entity.String()) })
		slices.SortFunc(rows, slices.Compare)
		return s.out.show(list, func(w io.Writer) error { return Table(w, "ENTITY QUOTA VALUE", rows) })
	})
	return cmd
}

// quotaFlags select the quota entity.
type quotaFlags struct {
	user, clientID, ip string
	dryRun             *bool
}

func (q *quotaFlags) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.SortFlags = false
	f.StringVar(&q.user, "user", "", "quotas of the user with this `name`")
	f.StringVar(&q.clientID, "client-id", "", "quotas of clients with this client `id`")
	f.StringVar(&q.ip, "ip", "", "quotas of clients at this IP `address`")
	q.dryRun = dryRunFlag(cmd)
}

func (q *quotaFlags) entity() (quotaEntity, error) {
	var e quotaEntity
	if q.user != "" {
		e.User = new(userName(q.user))
	}
	if q.clientID != "" {
		e.ClientID = &q.clientID
	}
	if q.ip != "" {
		q.ip = strings.TrimPrefix(q.ip, "/") // as group describe shows it
		e.IP = &q.ip
		if _, err := netip.ParseAddr(q.ip); err != nil && q.ip != defaultEntity {
			return e, client.Usagef("--ip %s: give an IP address", q.ip)
		}
	}
	switch {
	case e == quotaEntity{}:
		return e, client.Usagef("select the clients with --user, --client-id, both, or --ip")
	case e.IP != nil && (e.User != nil || e.ClientID != nil):
		return e, client.Usagef("--ip cannot be combined with --user or --client-id")
	}
	return e, nil
}

// checkQuotaKey refuses a quota Kafka does not know.
func checkQuotaKey(key string) error {
	if !slices.Contains(quotaKeys(), key) {
		return client.Usagef("unknown quota %s; the quotas are %s", key, strings.Join(quotaKeys(), ", "))
	}
	return nil
}

// parseQuotas reads key=value of the command line.
func parseQuotas(list []string) ([]kadm.AlterClientQuotaOp, error) {
	keys, values, err := keyValues("quota", list)
	if err != nil {
		return nil, err
	}
	var ops []kadm.AlterClientQuotaOp
	for _, key := range keys {
		if err := checkQuotaKey(key); err != nil {
			return nil, err
		}
		v, err := parseQuotaValue(key, values[key])
		if err != nil {
			return nil, client.Usagef("%s=%s: %w", key, values[key], err)
		}
		ops = append(ops, kadm.AlterClientQuotaOp{Key: key, Value: v})
	}
	return ops, nil
}

// parseQuotaValue reads a number. That of a byte rate may have a unit, as in 1MB or 1MiB/s.
func parseQuotaValue(key, text string) (float64, error) {
	v, err := strconv.ParseFloat(text, 64)
	switch {
	case err != nil && strings.HasSuffix(key, "_byte_rate"):
		bytes, err := size.Parse(strings.TrimSuffix(text, "/s"))
		return float64(bytes), err
	case err != nil || v < 0 || math.IsInf(v, 0) || math.IsNaN(v):
		return 0, fmt.Errorf("%q is not a number of 0 or more", text)
	}
	return v, nil
}

func newQuotaSetCommand(c *connection) *cobra.Command {
	var q quotaFlags
	cmd := &cobra.Command{
		Use:   "set QUOTA=NUMBER...",
		Short: "Set quotas",
		Example: `  kserver quota set --user alice producer_byte_rate=1048576 consumer_byte_rate=2MB
  kserver quota set --client-id '` + defaultEntity + `' request_percentage=50`,
	}
	q.add(cmd)
	cmd.RunE = c.changeQuota(&q, parseQuotas)
	return cmd
}

func newQuotaUnsetCommand(c *connection) *cobra.Command {
	var q quotaFlags
	cmd := &cobra.Command{
		Use:     "unset QUOTA...",
		Short:   "Remove quotas",
		Example: "  kserver quota unset --user alice producer_byte_rate",
	}
	q.add(cmd)
	cmd.RunE = c.changeQuota(&q, func(keys []string) ([]kadm.AlterClientQuotaOp, error) {
		var ops []kadm.AlterClientQuotaOp
		for _, key := range keys {
			if err := checkQuotaKey(key); err != nil {
				return nil, err
			}
			ops = append(ops, kadm.AlterClientQuotaOp{Key: key, Remove: true})
		}
		return ops, nil
	})
	return cmd
}

// changeQuota returns the RunE of a command that changes quotas. parse converts its arguments.
func (c *connection) changeQuota(q *quotaFlags, parse func(args []string) ([]kadm.AlterClientQuotaOp, error)) func(*cobra.Command, []string) error {
	var entity quotaEntity
	var ops []kadm.AlterClientQuotaOp
	check := func(args []string) (err error) {
		if entity, err = q.entity(); err != nil {
			return err
		}
		if len(args) == 0 {
			return client.Usagef("give at least one quota; the quotas are %s", strings.Join(quotaKeys(), ", "))
		}
		ops, err = parse(args)
		return err
	}
	return c.admin(check, func(ctx context.Context, s *session, _ []string) error {
		if ops[0].Remove && userName(q.user) != q.user { // quotas may be stored under the given text
			stored, err := s.cluster.readQuotas(ctx)
			if err != nil {
				return err
			}
			given := quotaEntity{User: &q.user, ClientID: entity.ClientID}
			if slices.ContainsFunc(stored, func(s manifestQuota) bool { return s.Entity.String() == given.String() }) {
				entity = given
			}
		}
		if !ops[0].Remove && (userName(q.user) == "*" || q.clientID == "*") {
			s.out.note("warning: in a quota, * is an ordinary name; %s applies to all that have no quota of their own", defaultEntity)
		}
		if !ops[0].Remove {
			entity.warnOfGroup(s.out)
		}
		if err := s.cluster.alterQuotas(ctx, entity, ops, *q.dryRun); err != nil {
			return err
		}
		type result struct {
			Entity quotaEntity `json:"entity"`
			Done   string      `json:"done"`
		}
		if *q.dryRun {
			part, err := planQuota(ctx, s.cluster, entity, ops)
			if err != nil {
				return err
			}
			return s.out.showPlan(command.Plan{part}, struct {
				result
				Changes []command.Change `json:"changes"`
				Notes   []string         `json:"notes"`
			}{result{entity, part.Done}, part.Changes, part.Notes})
		}
		return s.out.show(result{entity, "changed"}, func(w io.Writer) error {
			_, err := fmt.Fprintf(w, "%s: %s changed\n", entity, count(len(ops), "quota"))
			return err
		})
	})
}

// alterQuotas changes the quotas of an entity. With dryRun, the broker only validates the change.
func (cc *clusterClient) alterQuotas(ctx context.Context, entity quotaEntity, ops []kadm.AlterClientQuotaOp, dryRun bool) error {
	if err := cc.need(ctx, "changing quotas", kmsg.AlterClientQuotas); err != nil {
		return err
	}
	alter := cc.adm.AlterClientQuotas
	if dryRun {
		alter = cc.adm.ValidateAlterClientQuotas
	}
	answers, err := alter(ctx, []kadm.AlterClientQuotaEntry{{Entity: entity.components(), Ops: ops}})
	if err != nil {
		return err
	}
	for _, a := range answers {
		if err := client.ResponseError(entity.String(), a.Err, a.ErrMessage); err != nil {
			return err
		}
	}
	return nil
}

// planQuota returns the old and new quotas of an entity.
func planQuota(ctx context.Context, cc *clusterClient, entity quotaEntity, ops []kadm.AlterClientQuotaOp) (command.PlanPart, error) {
	part := command.NewPart("quota", entity.String(), "could be changed")
	part.Title = fmt.Sprintf("%s: %s could be changed", entity, count(len(ops), "quota"))
	described, err := cc.adm.DescribeClientQuotas(ctx, false, nil)
	if err != nil {
		return part, err
	}
	now := make(map[string]*string)
	for _, d := range described {
		if newQuotaEntity(d.Entity).String() != entity.String() {
			continue
		}
		for _, v := range d.Values {
			now[v.Key] = new(quotaValue(v.Value))
		}
	}
	for _, op := range ops {
		c := command.Change{What: op.Key, Old: now[op.Key]}
		if !op.Remove {
			c.New = new(quotaValue(op.Value))
		}
		part.Changes = append(part.Changes, c)
	}
	return part, nil
}

func quotaValue(v float64) string { return strconv.FormatFloat(v, 'f', -1, 64) }
