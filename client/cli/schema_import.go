package cli

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"kserver/client"
	"kserver/client/command"
	"kserver/client/schemas"
	"kserver/security/clientconfig"
)

const (
	// importReport is the time between two lines of progress.
	importReport = 5 * time.Second
	// maxListed limits the conflicts or refusals in an error.
	maxListed = 50
)

const schemaImportHelp = `Import copies the registry at URL, such as Confluent's, Karapace, Redpanda or Apicurio, into the
registry of --registry. It keeps ids, versions, references, soft-deleted versions, contexts,
compatibility levels and modes. It only reads the source.

It first compares the two, and writes nothing if an id or a version means different schemas in them.
While it writes, the target is in the mode IMPORT and refuses new schemas from other clients. Repeat
the command to continue after an interruption, or to copy what the source has got since.

Permanent deletions are not copied. Apicurio does not return the versions of a deleted subject, so their
records can no longer be decoded. Its default level NONE is copied too, and checks nothing.

The source's login and TLS settings come only from URL or from --source-config, which has the keys of
Confluent's clients: basic.auth.user.info, bearer.auth.token and schema.registry.ssl.*.`

func newSchemaImportCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "import URL",
		Short: "Copy another registry, with its ids",
		Long:  schemaImportHelp,
		Example: `  kserver schema import http://old-registry:8081 --dry-run
  kserver schema import https://old-registry:8081 --source-config old.properties
  kserver schema import http://apicurio:8080/apis/ccompat/v7`,
		Args:              exactly("URL of the source"),
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	file := cmd.Flags().String("source-config", "", "read the source's login and TLS settings from this properties `file`")
	dryRun := dryRunFlag(cmd)
	cmd.RunE = c.withRegistry(func(s *session, target *schemas.Client, args []string) error {
		source, err := c.openSource(args[0], *file)
		if err != nil {
			return err
		}
		defer source.Close()
		plan, err := schemas.PlanImport(s.signals, source, target)
		if err != nil {
			return err
		}
		for _, warning := range plan.Warnings {
			s.out.note("%s", visible(warning))
		}
		switch {
		case len(plan.Conflicts) > 0:
			return client.Failf(client.ExitFailed, "nothing was imported, because of %s:%s",
				count(len(plan.Conflicts), "conflict"), listed(plan.Conflicts))
		case *dryRun:
			return s.out.showDryRun(planImport(plan, target))
		}
		return runImport(s, plan)
	})
	return cmd
}

// openSource returns a client that shares no credentials and no TLS settings with the target's.
func (c *connection) openSource(address, path string) (*schemas.Client, error) {
	cfg := schemas.Config{
		Timeout: c.Timeout, AddressHint: "check the URL of the source, and its TLS settings in --source-config",
		LoginHint: "set basic.auth.user.info or bearer.auth.token in --source-config",
	}
	var err error
	if cfg.URLs, err = schemas.ParseURLs(address); err != nil {
		return nil, client.Usagef("the source: %w", err)
	}
	if path != "" {
		file, err := clientconfig.LoadRegistry(path, c.Environ)
		if err != nil {
			return nil, client.Usagef("--source-config: %w", err)
		}
		if cfg.TLS = file.TLS; cfg.URLs[0].User == nil {
			takeLogin(&cfg, file)
		}
	}
	return schemas.New(cfg)
}

// listed returns indented lines, each after a line feed.
func listed[T any](items []T) string {
	var text strings.Builder
	for _, item := range items[:min(len(items), maxListed)] {
		text.WriteString("\n  " + visible(fmt.Sprint(item)))
	}
	if len(items) > maxListed {
		fmt.Fprintf(&text, "\n  and %d more", len(items)-maxListed)
	}
	return text.String()
}

func planImport(p *schemas.Import, target *schemas.Client) (command.Plan, error) {
	part := command.NewPart("registry", target.String(), "could import "+count(len(p.Add), "version"))
	for _, v := range p.Add {
		part.Add(v.String(), fmt.Sprintf("id %d", v.ID))
	}
	for _, v := range p.Delete {
		part.Change(v.String(), fmt.Sprintf("id %d", v.ID), "soft-deleted")
	}
	for _, r := range p.Reserve {
		part.Note("In %s, new schemas get ids above %d, the highest that the source has given out.", schemas.ScopeName(r.Scope), r.MaxID)
	}
	part.Note("It already has %s of the source.", count(p.Present, "version"))
	plan := command.Plan{part}
	for _, c := range p.Configs {
		plan = append(plan, settingPart(schemas.Compatibility(), c))
	}
	for _, c := range p.Modes {
		plan = append(plan, settingPart(schemas.Mode(), c))
	}
	return plan, nil
}

func runImport(s *session, p *schemas.Import) error {
	reported := time.Now()
	out, err := p.Run(s.signals, func(added int) {
		if time.Since(reported) >= importReport {
			s.out.note("imported %d of %d versions", added, len(p.Add))
			reported = time.Now()
		}
	})
	for _, scope := range out.LeftInImport {
		s.out.note("%s may be left in the mode IMPORT, which refuses new schemas; kserver schema mode shows and sets the mode",
			visible(schemas.ScopeName(scope)))
	}
	if err != nil || len(out.Refused) > 0 {
		s.out.note("imported %d of %s; repeat the command to continue", out.Added, count(len(p.Add), "version"))
		if err != nil {
			return err
		}
		return client.Failf(client.ExitFailed, "the import is incomplete, because the target refused %s:%s",
			count(len(out.Refused), "change"), listed(out.Refused))
	}
	for _, c := range p.Modes {
		if mode := schemas.Mode().Main(c.New); c.Scope == "" && mode != schemas.ReadWrite {
			s.out.note("the registry is now in the source's mode %s; kserver schema mode --set READWRITE allows new schemas", visible(mode))
		}
	}
	result := struct {
		Imported int `json:"imported"`
		Present  int `json:"already_present"`
		Deleted  int `json:"soft_deleted"`
		Settings int `json:"settings_changed"`
	}{out.Added, p.Present, out.Deleted, len(p.Configs) + len(p.Modes)}
	return s.out.show(result, func(w io.Writer) error {
		_, err := fmt.Fprintf(w, "imported %s (%d already present), soft-deleted %d, changed %s\n",
			count(result.Imported, "version"), result.Present, result.Deleted, count(result.Settings, "setting"))
		return err
	})
}
