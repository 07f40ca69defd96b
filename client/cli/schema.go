package cli

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"kserver/client"
	"kserver/client/schemas"
	"kserver/schema"
)

const schemaHelp = `These commands work with any schema registry that has Confluent's REST API.

The registry is at --registry, at schema.registry.url of --command-config, at ` + EnvRegistry + `
in the environment, or else on port 8081 of the bootstrap server's host.

The login is basic.auth.user.info or bearer.auth.token of --command-config, or else
` + EnvRegistryUser + ` and ` + EnvRegistryPassword + ` in the environment. Without them, the
SASL user and password are used, but only for a bootstrap server's host, over HTTPS or loopback.
basic.auth.credentials.source=SASL_INHERIT sends them anyway. A login in the URL overrides all of these.

HTTPS trusts schema.registry.ssl.truststore.location, or else what the broker connection trusts.
If the URL ends in /contexts/.team, subjects and ids belong to that context.`

func newSchemaCommand(environ []string) *cobra.Command {
	cmd := parent(&cobra.Command{
		Use:        "schema",
		Aliases:    []string{"schemas"},
		Short:      "List, register, check, delete and import schemas",
		Long:       schemaHelp,
		SuggestFor: []string{"registry", "subject"},
	})
	c := newConnection(cmd, environ)
	c.registryFlag(cmd)
	c.outputFlag(cmd)
	cmd.AddCommand(
		newSchemaListCommand(c), newSchemaVersionsCommand(c), newSchemaGetCommand(c), newSchemaRegisterCommand(c), newSchemaCheckCommand(c),
		newSchemaDeleteCommand(c), newSchemaCompatibilityCommand(c), newSchemaModeCommand(c), newSchemaImportCommand(c),
	)
	return cmd
}

// optionally accepts one argument, or none.
func optionally(what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return nil
		}
		return exactly(what)(cmd, args)
	}
}

// versionFlag is a version number, schemas.Latest, or schemas.All if the flag is not given.
type versionFlag int32

func (v *versionFlag) Type() string { return "version" }

func (v *versionFlag) String() string { return strconv.Itoa(int(*v)) }

func (v *versionFlag) Set(text string) error {
	n, err := strconv.ParseInt(text, 10, 32)
	switch {
	case text == "latest":
		*v = versionFlag(schemas.Latest)
	case err != nil || n < 1:
		return errors.New("give a number above 0, or latest")
	default:
		*v = versionFlag(n)
	}
	return nil
}

// cutVersion parses SUBJECT or SUBJECT:VERSION. The colon that ends a context's name separates no version.
func cutVersion(text string) (subject string, version int32) {
	var v versionFlag
	i := strings.LastIndexByte(text, ':')
	if i <= 0 || strings.HasPrefix(text, ":.") && strings.Count(text, ":") == 2 || v.Set(text[i+1:]) != nil {
		return text, schemas.Latest
	}
	return text[:i], int32(v)
}

// versionRow is a version without its schema.
type versionRow struct {
	Subject string      `json:"subject"`
	Version int32       `json:"version"`
	ID      int32       `json:"id"`
	Type    schema.Type `json:"type"`
	Deleted bool        `json:"deleted"`
}

func newVersionRow(v schemas.Version) versionRow {
	return versionRow{v.Subject, v.Version, v.ID, v.Type, v.Deleted}
}

func showVersions(out *output, versions []schemas.Version, deleted bool) error {
	list, headings := []versionRow{}, "SUBJECT VERSION ID TYPE"
	if deleted {
		headings += " DELETED"
	}
	var rows [][]string
	for _, v := range versions {
		row := []string{v.Subject, fmt.Sprint(v.Version), fmt.Sprint(v.ID), string(v.Type)}
		if deleted {
			row = append(row, strconv.FormatBool(v.Deleted))
		}
		list, rows = append(list, newVersionRow(v)), append(rows, row)
	}
	return out.show(list, func(w io.Writer) error { return Table(w, headings, rows) })
}

func newSchemaListCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{
		Use:               "list [PREFIX]",
		Aliases:           []string{"ls"},
		Short:             "List subjects with their latest version",
		Example:           "  kserver schema list\n  kserver schema list orders --deleted",
		Args:              optionally("prefix"),
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	deleted := cmd.Flags().Bool("deleted", false, "also list soft-deleted subjects")
	cmd.RunE = c.withRegistry(func(s *session, r *schemas.Client, args []string) error {
		subjects, err := r.Subjects(s.signals, r.Qualify(strings.Join(args, "")), *deleted)
		if err != nil {
			return err
		}
		latest, err := r.LatestVersions(s.signals, subjects, *deleted)
		if err != nil {
			return err
		}
		return showVersions(s.out, latest, *deleted)
	})
	return cmd
}

func newSchemaVersionsCommand(c *connection) *cobra.Command {
	cmd := &cobra.Command{
		Use:               "versions SUBJECT",
		Short:             "List the versions of a subject",
		Example:           "  kserver schema versions orders-value",
		Args:              exactly("subject"),
		ValidArgsFunction: c.subjectNames(false),
	}
	deleted := cmd.Flags().Bool("deleted", false, "also list soft-deleted versions")
	cmd.RunE = c.withRegistry(func(s *session, r *schemas.Client, args []string) error {
		versions, err := r.Versions(s.signals, r.Qualify(args[0]), *deleted)
		if err == nil {
			err = r.Fill(s.signals, versions)
		}
		if err != nil {
			return err
		}
		return showVersions(s.out, versions, *deleted)
	})
	return cmd
}

func newSchemaGetCommand(c *connection) *cobra.Command {
	var version versionFlag
	cmd := &cobra.Command{
		Use:   "get [SUBJECT]",
		Short: "Print a schema",
		Long: `Get prints the latest schema of a subject, another version, or the schema with an id.
With --output json it also prints the id, the references, the metadata and the rules.`,
		Example: `  kserver schema get orders-value
  kserver schema get orders-value --version 2 > order.avsc
  kserver schema get --id 7`,
		Args:              optionally("subject"),
		ValidArgsFunction: c.subjectNames(false),
	}
	cmd.Flags().Var(&version, "version", "print the version with this `number` instead of the latest")
	id := cmd.Flags().String("id", "", "print the schema with this `id` or GUID; a subject then selects the context")
	deleted := cmd.Flags().Bool("deleted", false, "also find a soft-deleted version")
	cmd.RunE = c.withRegistry(func(s *session, r *schemas.Client, args []string) (err error) {
		var v schemas.Version
		switch byID, subject := cmd.Flags().Changed("id"), r.Qualify(strings.Join(args, "")); {
		case byID && version != 0:
			return client.Usagef("--id cannot be combined with --version")
		case byID:
			parsed, ok := parseSchemaID(*id)
			if !ok {
				return client.Usagef("--id %s: give a number above 0, or a GUID", *id)
			}
			v, err = r.ByID(s.signals, parsed, subject)
		case len(args) == 0:
			return client.Usagef("schema get: give the subject, or --id; see %s --help", cmd.CommandPath())
		case version == 0:
			v, err = r.Version(s.signals, subject, schemas.Latest, *deleted)
		default:
			v, err = r.Version(s.signals, subject, int32(version), *deleted)
		}
		if err != nil {
			return err
		}
		return showSchema(s.out, v)
	})
	return cmd
}

func parseSchemaID(text string) (id schema.ID, ok bool) {
	if guid, err := hex.DecodeString(strings.ReplaceAll(text, "-", "")); err == nil && len(guid) == len(id.GUID) {
		return schema.ID{GUID: schema.GUID(guid)}, true
	}
	n, err := strconv.ParseInt(text, 10, 32)
	return schema.ID{Number: int32(n)}, err == nil && n > 0
}

// showSchema prints a schema. A file or pipe gets the registry's text, and a terminal gets it indented and escaped.
func showSchema(out *output, v schemas.Version) error {
	result := struct {
		versionRow
		GUID       string             `json:"guid,omitempty"`
		Schema     string             `json:"schema"`
		References []schema.Reference `json:"references"`
		Metadata   json.RawMessage    `json:"metadata,omitempty"`
		RuleSet    json.RawMessage    `json:"rule_set,omitempty"`
	}{newVersionRow(v), v.GUID, v.Text, orEmpty(v.References), v.Metadata, v.RuleSet}
	return out.show(result, func(w io.Writer) error {
		text := v.Text
		if onTerminal(w) {
			var indented bytes.Buffer
			if json.Indent(&indented, []byte(text), "", "  ") == nil {
				text = indented.String()
			}
			text = visibleLines(text)
		}
		_, err := fmt.Fprintln(w, strings.TrimSuffix(text, "\n"))
		return err
	})
}
