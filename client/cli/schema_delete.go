package cli

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"kserver/client"
	"kserver/client/command"
	"kserver/client/schemas"
)

const schemaDeleteHelp = `Delete soft-deletes all versions of a subject, or one. A soft-deleted schema is no longer listed
or used for compatibility checks, but consumers still get it by its id.

--permanent removes it for good: records that were written with it can no longer be decoded, unless
another subject has the same schema. With this flag the command only shows its plan, unless
--execute is given.`

func newSchemaDeleteCommand(c *connection) *cobra.Command {
	var version versionFlag
	cmd := &cobra.Command{
		Use:     "delete SUBJECT",
		Aliases: []string{"rm"},
		Short:   "Delete a subject, or one of its versions",
		Long:    schemaDeleteHelp,
		Example: `  kserver schema delete orders-value --version 2
  kserver schema delete orders-value --permanent --execute`,
		Args:              exactly("subject"),
		ValidArgsFunction: c.subjectNames(false),
	}
	cmd.Flags().Var(&version, "version", "delete only the version with this `number`, or latest")
	permanent := cmd.Flags().Bool("permanent", false, "remove the schemas for good, including soft-deleted ones")
	execute := cmd.Flags().Bool("execute", false, "make a permanent change; without this flag --permanent only shows the plan")
	dryRun := dryRunFlag(cmd)
	cmd.RunE = c.withRegistry(func(s *session, r *schemas.Client, args []string) error {
		if *execute && *dryRun {
			return client.Usagef("--execute cannot be combined with --dry-run")
		}
		subject := r.Qualify(args[0])
		versions, err := selectVersions(s.signals, r, subject, int32(version), *permanent)
		if err != nil {
			return err
		}
		if *dryRun || *permanent && !*execute {
			if err = s.out.showDryRun(planSchemaDelete(s.signals, r, subject, versions, *permanent)); err == nil && !*dryRun {
				s.out.note("nothing was deleted; add --execute to delete")
			}
			return err
		}
		number := schemas.All
		if version != 0 {
			number = versions[0].Version
		}
		if err := r.Delete(s.signals, subject, number, *permanent); err != nil {
			return err
		}
		result := struct {
			Subject  string  `json:"subject"`
			Versions []int32 `json:"versions"`
			Done     string  `json:"done"`
		}{subject, []int32{}, deletion(*permanent)}
		for _, v := range versions {
			result.Versions = append(result.Versions, v.Version)
		}
		return s.out.show(result, func(w io.Writer) error {
			_, err := fmt.Fprintf(w, "subject %s: %s %s (%s)\n",
				visible(subject), result.Done, count(len(versions), "version"), ids(result.Versions))
			return err
		})
	})
	return cmd
}

func deletion(permanent bool) string {
	if permanent {
		return "permanently deleted"
	}
	return "soft-deleted"
}

// selectVersions returns all versions of a subject, or one. Latest is never a soft-deleted version, so
// that a repeated command cannot reach further than it seems to.
func selectVersions(ctx context.Context, r *schemas.Client, subject string, version int32, deleted bool) ([]schemas.Version, error) {
	versions, err := r.Versions(ctx, subject, deleted && version != schemas.Latest)
	if err != nil || version == schemas.All {
		return versions, err
	}
	i := len(versions) - 1
	if version != schemas.Latest {
		i = slices.IndexFunc(versions, func(v schemas.Version) bool { return v.Version == version })
	}
	if i < 0 {
		return nil, client.Failf(client.ExitNotFound, "subject %s has no version %d; kserver schema versions lists them", subject, version)
	}
	return versions[i : i+1], nil
}

func planSchemaDelete(
	ctx context.Context, r *schemas.Client, subject string, versions []schemas.Version, permanent bool,
) (command.Plan, error) {
	if err := r.Fill(ctx, versions); err != nil {
		return nil, err
	}
	part := command.NewPart("subject", subject, "could have "+count(len(versions), "version")+" "+deletion(permanent))
	for _, v := range versions {
		users, err := r.ReferencedBy(ctx, v)
		if err != nil {
			return nil, err
		}
		if len(users) > 0 {
			return nil, client.Failf(client.ExitFailed, "%s cannot be deleted: the schemas with the ids %s refer to it", v, ids(users))
		}
		part.Remove(fmt.Sprintf("version %d", v.Version), fmt.Sprintf("id %d", v.ID))
	}
	if permanent {
		part.Note("Records with these ids can no longer be decoded, unless another version has the same id.")
	}
	return command.Plan{part}, nil
}
