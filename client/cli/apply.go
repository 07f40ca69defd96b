package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"kserver/client"
	"kserver/client/command"
	"kserver/internal/clock"
)

const applyHelp = `Make the topics, their settings, the users, the ACLs and the quotas of the cluster match a YAML file, and
show the differences. kserver export writes such a file:

  topics:
    - name: orders
      partitions: 6                 # optional, like replicas and config
      replicas: 3
      config: {retention.ms: 86400000}
  users:
    - name: ann
      password_file: secrets/ann    # or password_env: VARIABLE; with neither, the password stays as it is
      mechanisms: [scram-sha-512]   # optional: both by default, and always those that the user has
  acls:
    - principal: User:ann           # or Group:NAME; optional: host, permission (allow or deny)
      resource: topic               # or group, transactional_id, cluster
      name: orders                  # optional: pattern (literal or prefixed)
      operations: [read, write]
  quotas:
    - user: ann                     # or client_id, both, or ip
      limits: {producer_byte_rate: 1048576}

A password is the first line of its file or variable. The name of the file is relative to --password-dir,
or else to the YAML file. An unchanged password changes nothing. Apache Kafka and kserver before 0.10.0
cannot tell that, so there each run sets it again. The password of the nodes, and your own, is changed
only with kserver user add.

The file may also have Strimzi's KafkaTopic and KafkaUser documents. Other Kubernetes objects are named and
skipped. A KafkaUser with tls or tls-external is User:CN=NAME, and gets no certificate. One with
scram-sha-512 gets a password only with --password-dir: from the file SECRET/KEY, or from NAME/password if
Strimzi has generated it.

The file and all changes are checked first. If one is invalid, nothing changes. A topic cannot get fewer
partitions, and its replicas are changed with kserver topic alter --replicas.

What the file does not list stays, unless --prune names its kind. Internal topics, _schemas, super users,
the users of the nodes, and your own user always stay. The ACLs and quotas of a removed user are named, and
--prune acls,quotas removes them too.

With --prefix, the file is a team's. It may list, and --prune may delete, only:

  topics  whose names begin with the prefix
  acls    that allow anybody to use topics, groups or transactional ids with the prefix, except
          alter_configs and all on groups; no denials
  users   with the prefix, and with a password_file in --password-dir whose name has the prefix too

The team owns every user and every such ACL with the prefix, whoever has added it. Only a super user stays
with the administrator, and a user who may do more outside the prefix than read and write certain names. So do
all quotas: if some users of the team have one, a new user needs its own first. For passwords, the brokers must
deny what no ACL allows. Passwords with --prefix, and --prune users, need kserver 0.10.0 or later.

With --dry-run, the exit code is 6 if there is anything to change.`

// prunable are the values of --prune.
var prunable = []string{"topics", "settings", "users", "acls", "quotas"}

func newApplyCommand(environ []string) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "apply -f FILE",
		Short: "Make topics, their settings, users, ACLs and quotas match a YAML file",
		Long:  applyHelp,
		Example: `  kserver apply -f cluster.yaml --dry-run
  kserver apply -f cluster.yaml
  kserver apply -f cluster.yaml --prune settings,users,acls,quotas
  kserver apply -f shop.yaml --prefix shop- --password-dir /run/secrets --prune users,acls`,
		Args: exactly(),
	}
	c := newConnection(cmd, environ)
	c.outputFlag(cmd)
	file := cmd.Flags().StringP("file", "f", "", "read this YAML `file`; - is standard input")
	prune := cmd.Flags().StringSlice("prune", nil,
		"also delete what the file does not list, of these `kinds`: topics (with their records), settings, users, acls, quotas")
	completeWith(cmd, "prune", prunable...)
	prefixes := cmd.Flags().StringArray("prefix", nil, "refuse everything outside the names that begin with this `text`; may be repeated")
	passwordDir := cmd.Flags().String("password-dir", "", "read the files of passwords only from this `directory`")
	dryRun := dryRunFlag(cmd)
	confirmFlag(cmd)
	var m *Manifest
	check := func([]string) (err error) {
		if m, err = readManifest(*file, cmd.InOrStdin()); err != nil {
			return err
		}
		f := fence(*prefixes)
		return cmp.Or(f.validate(*prune), checkPasswordDir(cmd, *passwordDir), checkPrune(m, *prune), f.check(m, *passwordDir))
	}
	cmd.RunE = c.admin(check, func(ctx context.Context, s *session, _ []string) error {
		for _, skipped := range m.Skipped {
			s.out.note("warning: %s", skipped)
		}
		sources := passwordSources{dir: *passwordDir, manifestDir: filepath.Dir(*file), getenv: c.getenv}
		if err := sources.readPasswords(m.Users, s.out); err != nil {
			return err
		}
		d := differ{session: s, prune: *prune, fence: *prefixes, kept: make(map[string]int)}
		if err := d.compare(ctx, m); err != nil {
			return err
		}
		return d.apply(*dryRun)
	})
	return cmd
}

func readManifest(file string, stdin io.Reader) (m *Manifest, err error) {
	var text []byte
	switch file {
	case "":
		return nil, client.Usagef("apply: give the file with -f; kserver export writes one")
	case "-":
		file = "standard input"
		text, err = io.ReadAll(stdin)
	default:
		text, err = os.ReadFile(file)
	}
	if err == nil {
		m, err = ParseManifest(file, text)
	}
	if err != nil {
		return nil, client.Failf(client.ExitFailed, "%w", err)
	}
	return m, nil
}

// checkPrune refuses to delete unless the file says what should remain.
func checkPrune(m *Manifest, kinds []string) error {
	listed := map[string]bool{
		"topics": m.Topics != nil, "settings": m.Topics != nil, "users": m.Users != nil, "acls": m.ACLs != nil, "quotas": m.Quotas != nil,
	}
	for _, kind := range kinds {
		switch {
		case !slices.Contains(prunable, kind):
			return client.Usagef("--prune %s: give one or more of %s", kind, strings.Join(prunable, ","))
		case len(m.Incomplete) > 0:
			return client.Failf(client.ExitFailed, "--prune needs a complete file, but this one says: %s", visible(m.Incomplete[0]))
		case len(m.Skipped) > 0 && kind != "settings": // a skipped document may describe what would be deleted
			return client.Failf(client.ExitFailed, "--prune %s needs a file that is applied completely, but %s", kind, m.Skipped[0])
		case !listed[kind]:
			return client.Failf(client.ExitFailed, "--prune %s: the file has no section for them; an empty list, [], deletes all", kind)
		}
	}
	return nil
}

// checkPasswordDir refuses a wrong directory, in which the Secrets that Strimzi generates would merely seem to be missing.
func checkPasswordDir(cmd *cobra.Command, dir string) error {
	if !cmd.Flags().Changed("password-dir") {
		return nil
	}
	if info, err := os.Stat(dir); err != nil || !info.IsDir() {
		return client.Usagef("--password-dir %q is not a directory", dir)
	}
	return nil
}

// step is the change of one resource.
type step struct {
	command.PlanPart        // Done is the past participle, such as "created"
	where            string // the place in the file, if any
	// do makes the change, or only checks that the cluster would accept it. It is repeated if a quota refuses it.
	do func(ctx context.Context, validate bool) error
	// losses counts the records that the change deletes. It may be nil.
	losses func() []command.Loss
}

// take validates or makes one change. It waits for as long as the cluster's quotas demand, which does not count for --timeout.
func (d *differ) take(st step, validate bool) error {
	for pause := d.cluster.watch.Throttled(); ; pause = max(d.cluster.watch.Throttled(), minPollPause) {
		if pause > 0 && !d.waited {
			d.waited = true
			d.out.note("waiting for a quota of the cluster, such as controller_mutation_rate")
		}
		if err := clock.Wait(d.signals, pause); err != nil {
			return d.cluster.explain(err)
		}
		ctx, cancel := d.cluster.step()
		err := d.cluster.explain(st.do(ctx, validate))
		cancel()
		switch {
		case errors.Is(err, kerr.ThrottlingQuotaExceeded):
		case err != nil && st.where != "":
			return client.Failf(client.ExitCode(err), "%s: %w", st.where, err)
		default:
			return err
		}
	}
}

// apply validates all steps, and then takes them in order until one fails.
func (d *differ) apply(dryRun bool) error {
	var losses []command.Loss
	for i, st := range d.steps { // first, because a validation may use up a quota
		if st.losses != nil && dryRun {
			d.steps[i].Losses = st.losses()
		} else if st.losses != nil {
			losses = append(losses, st.losses()...)
		}
	}
	for _, st := range d.steps {
		err := d.take(st, true)
		if dryRun && errors.Is(err, kerr.ClusterAuthorizationFailed) { // suggestACL would advise the permissions to read
			err = client.Failf(client.ExitFailed, "%v; %s", err, askAdministrator)
		}
		if !d.invalid.add(err) && client.ExitCode(err) != client.ExitFailed {
			break // the other steps would fail in the same way
		}
	}
	if len(d.invalid.errs) > 0 {
		d.invalid.add(errors.New("nothing was changed"))
		return d.invalid.err()
	}
	if err := d.confirm(losses); err != nil {
		return err
	}
	plan := command.Plan{}
	var failed error
	for _, st := range d.steps {
		if dryRun {
			st.Done = "could be " + st.Done
		} else if err := d.take(st, false); err != nil {
			failed = client.Failf(client.ExitCode(err), "%w; stopped after %d of %s", err, len(plan), count(len(d.steps), "change"))
			break
		}
		st.Title = strings.Join(strings.Fields(st.Kind+" "+st.Name+" "+st.Done), " ")
		plan = append(plan, st.PlanPart)
	}
	shown := d.out.showPlan(plan, plan)
	for _, kind := range prunable {
		if n := d.kept[kind]; n > 0 {
			d.out.note("%s that are not in the file: %d; --prune %[1]s deletes them", kind, n)
		}
	}
	if len(d.steps) == 0 {
		d.out.note("nothing to change")
	} else if dryRun {
		failed = &client.Failure{Code: client.ExitDrift, Message: fmt.Sprint(count(len(plan), "change"), " to apply; nothing was changed")}
	}
	return cmp.Or(shown, failed)
}
