package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"kserver/client"
	"kserver/client/command"
	"kserver/internal/clock"
)

const applyHelp = `Make the topics, their settings, the ACLs and the quotas of the cluster match a YAML file, and show the
differences. kserver export writes such a file:

  topics:
    - name: orders
      partitions: 6                 # optional, like replicas and config
      replicas: 3
      config: {retention.ms: 86400000}
  acls:
    - principal: User:ann           # optional: host, permission (allow or deny)
      resource: topic               # or group, transactional_id, cluster
      name: orders                  # optional: pattern (literal or prefixed)
      operations: [read, write]
  quotas:
    - user: ann                     # or client_id, both, or ip
      limits: {producer_byte_rate: 1048576}

The file may also have Strimzi's KafkaTopic documents. Other Kubernetes objects are named and skipped.

The file and all changes are checked first. If one is invalid, nothing changes. A topic cannot get fewer
partitions, and its replicas are changed with kserver topic alter --replicas.

What the file does not list stays, unless --prune names its kind. Internal topics and _schemas always
stay. With --prefix, --prune covers only the topics, the resources of ACLs, and the users and client ids
of quotas whose names begin so.

With --dry-run, the exit code is 6 if there is anything to change.`

// prunable are the values of --prune.
var prunable = []string{"topics", "settings", "acls", "quotas"}

func newApplyCommand(environ []string) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "apply -f FILE",
		Short: "Make topics, their settings, ACLs and quotas match a YAML file",
		Long:  applyHelp,
		Example: "  kserver apply -f cluster.yaml --dry-run\n  kserver apply -f cluster.yaml\n" +
			"  kserver apply -f cluster.yaml --prune settings,acls,quotas\n  kserver apply -f shop.yaml --prune topics --prefix shop.",
		Args: exactly(),
	}
	c := newConnection(cmd, environ)
	c.outputFlag(cmd)
	file := cmd.Flags().StringP("file", "f", "", "read this YAML `file`; - is standard input")
	prune := cmd.Flags().StringSlice("prune", nil,
		"also delete what the file does not list, of these `kinds`: topics (with their records), settings, acls, quotas")
	completeWith(cmd, "prune", prunable...)
	prefixes := cmd.Flags().StringArray("prefix", nil, "limit --prune to the names that begin with this `text`; may be repeated")
	dryRun := dryRunFlag(cmd)
	confirmFlag(cmd)
	var m *Manifest
	check := func([]string) (err error) {
		if m, err = readManifest(*file, cmd.InOrStdin()); err != nil {
			return err
		}
		return cmp.Or(checkPrefixes(m, *prefixes), checkPrune(m, *prune))
	}
	cmd.RunE = c.admin(check, func(ctx context.Context, s *session, _ []string) error {
		for _, skipped := range m.Skipped {
			s.out.note("warning: %s", skipped)
		}
		d := differ{session: s, prune: *prune, prefixes: *prefixes, kept: make(map[string]int)}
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
	listed := map[string]bool{"topics": m.Topics != nil, "settings": m.Topics != nil, "acls": m.ACLs != nil, "quotas": m.Quotas != nil}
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

// checkPrefixes refuses prefixes that cannot be meant for this file.
func checkPrefixes(m *Manifest, prefixes []string) error {
	owned := func(t ManifestTopic) bool { return hasAnyPrefix(t.Name, prefixes) }
	switch {
	case slices.Contains(prefixes, ""): // such as a variable that is not set
		return client.Usagef("--prefix is empty, and would match all names")
	case strings.ContainsAny(strings.Join(prefixes, ""), "*,"):
		return client.Usagef("--prefix takes no pattern or list: give the beginning of the names, and repeat the flag for more")
	case len(prefixes) > 0 && len(m.Topics) > 0 && !slices.ContainsFunc(m.Topics, owned):
		return client.Failf(client.ExitFailed, "no topic of the file begins with %s; nothing was changed", strings.Join(prefixes, " or "))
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
		if err := d.take(st, true); !d.invalid.add(err) && client.ExitCode(err) != client.ExitFailed {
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
