package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"kserver/client"
	"kserver/client/command"
	"kserver/client/schemas"
	"kserver/internal/textfile"
	"kserver/schema"
	"kserver/schema/format"
	"kserver/schema/parsers"
)

const schemaFileHelp = `

FILE is the schema, or - for standard input. Its extension gives the type: .avsc for Avro, .proto
for Protobuf and .json for JSON Schema. --type overrides it.

--reference names a schema that this one uses. NAME is the type's full name in Avro, the import in
Protobuf, and the $ref in JSON Schema. Without a version, the subject's latest version is used.`

// schemaFile is a schema that the command line describes.
type schemaFile struct {
	kind       string
	references []string
	normalize  bool
}

func (f *schemaFile) addFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.kind, "type", "", "the schema's `type`: avro, protobuf or json")
	flags.StringArrayVar(&f.references, "reference", nil, "refer to another schema, as `NAME=SUBJECT[:VERSION]`; may be repeated")
	flags.BoolVar(&f.normalize, "normalize", false, "normalize the schema, so that the order of its properties does not matter")
	completeWith(cmd, "type", "avro", "protobuf", "json")
}

// typeOfFile returns the type that a file's extension stands for, or "".
func typeOfFile(name string) schema.Type {
	types := map[string]schema.Type{".avsc": schema.Avro, ".proto": schema.Protobuf, ".json": schema.JSON}
	return types[strings.ToLower(filepath.Ext(name))]
}

// load reads the file of a schema for the subject parent, and resolves the references to the latest version.
func (f schemaFile) load(s *session, r *schemas.Client, parent, name string) (out schemas.Schema, err error) {
	out.Type = schema.Type(strings.ToUpper(f.kind))
	if f.kind == "" {
		if out.Type = typeOfFile(name); out.Type == "" {
			return out, client.Usagef("the type of %s is unknown: give --type avro, protobuf or json", name)
		}
	}
	if !slices.Contains([]schema.Type{schema.Avro, schema.Protobuf, schema.JSON}, out.Type) {
		return out, client.Usagef("--type %s: give avro, protobuf or json", f.kind)
	}
	names, targets, err := keyValues("--reference", f.references)
	if err != nil {
		return out, err
	}
	if out.Text, err = readSchemaText(name, s.cmd.InOrStdin()); err != nil {
		return out, client.Failf(client.ExitFailed, "%w", err)
	}
	if f.kind == "" && out.Type == schema.JSON {
		if _, err := parsers.All.Parse(schema.Avro, out.Text, nil); err == nil && strings.Contains(out.Text, `"fields"`) {
			return out, client.Usagef("%s is an Avro schema, but .json stands for JSON Schema: name it .avsc, or give --type", name)
		}
	}
	for _, reference := range names {
		subject, version := cutVersion(targets[reference])
		if subject == "" {
			return out, client.Usagef("--reference %s: give it as NAME=SUBJECT or NAME=SUBJECT:VERSION", reference)
		}
		if !utf8.ValidString(reference) || !utf8.ValidString(subject) {
			return out, client.Usagef("--reference %q is not UTF-8", reference+"="+subject)
		}
		ref := schema.Reference{Name: reference, Subject: subject, Version: version}
		if version == schemas.Latest {
			latest, err := r.Version(s.signals, schemas.Referenced(parent, ref), version, false)
			if err != nil {
				return out, err
			}
			ref.Version = latest.Version
		}
		out.References = append(out.References, ref)
	}
	return out, nil
}

func readSchemaText(name string, src io.Reader) (string, error) {
	if name != "-" {
		file, err := os.Open(name)
		if err != nil {
			return "", err
		}
		defer file.Close()
		src = file
	}
	text, err := io.ReadAll(io.LimitReader(textfile.NewReader(src), format.MaxTotalBytes+1))
	switch {
	case err != nil:
		return "", err
	case len(text) > format.MaxTotalBytes:
		return "", fmt.Errorf("%s is longer than %d bytes", name, format.MaxTotalBytes)
	case !utf8.Valid(text):
		return "", fmt.Errorf("%s is not UTF-8; iconv can convert it", name)
	}
	return string(text), nil
}

// registration is the JSON output of register.
type registration struct {
	versionRow
	Done string `json:"done"`
}

func newSchemaRegisterCommand(c *connection) *cobra.Command {
	var f schemaFile
	cmd := &cobra.Command{
		Use:   "register SUBJECT FILE",
		Short: "Add a schema to a subject",
		Long: `Register adds a schema to a subject as its next version, if the subject's compatibility level
allows it. If the subject has the schema already, nothing changes.` + schemaFileHelp,
		Example: `  kserver schema register orders-value order.avsc
  kserver schema register orders-value order.proto --reference money.proto=money:1`,
		Args:              exactly("subject", "file"),
		ValidArgsFunction: c.subjectNames(true),
		SuggestFor:        []string{"create", "add"},
	}
	f.addFlags(cmd)
	dryRun := dryRunFlag(cmd)
	cmd.RunE = c.withRegistry(func(s *session, r *schemas.Client, args []string) error {
		subject := r.Qualify(args[0])
		given, err := f.load(s, r, subject, args[1])
		if err != nil {
			return err
		}
		if *dryRun {
			return s.out.showDryRun(planRegister(s.signals, r, subject, given, f.normalize))
		}
		v, added, err := registerSchema(s.signals, r, subject, given, f.normalize)
		if err != nil {
			return err
		}
		result, verb := registration{newVersionRow(v), "registered"}, "registered"
		if !added {
			result.Done, verb = "exists", "already has the schema as"
		}
		return s.out.show(result, func(w io.Writer) error {
			_, err := fmt.Fprintf(w, "subject %s: %s version %d with id %d\n", visible(subject), verb, v.Version, v.ID)
			return err
		})
	})
	return cmd
}

// registerSchema registers a schema. The error for an incompatible schema lists the reasons.
func registerSchema(
	ctx context.Context, r *schemas.Client, subject string, given schemas.Schema, normalize bool,
) (schemas.Version, bool, error) {
	v, added, err := r.Register(ctx, subject, given, normalize)
	if schemas.IsIncompatible(err) {
		if _, reasons, _ := r.Check(ctx, subject, schemas.All, given, normalize); len(reasons) > 0 {
			err = incompatible(subject, readable(reasons))
		}
	}
	return v, added, err
}

func planRegister(ctx context.Context, r *schemas.Client, subject string, given schemas.Schema, normalize bool) (command.Plan, error) {
	v, err := r.Lookup(ctx, subject, given, normalize)
	part := command.NewPart("subject", subject, fmt.Sprintf("already has the schema as version %d with id %d", v.Version, v.ID))
	if schemas.IsNotFound(err) {
		var ok bool
		var reasons []string
		if ok, reasons, err = r.Check(ctx, subject, schemas.All, given, normalize); err == nil && !ok {
			return nil, incompatible(subject, readable(reasons))
		}
		part = command.NewPart("subject", subject, "could get a new version")
		part.Add("schema", string(given.Type))
		// Users who may register a schema may not always read the mode.
		values, _ := r.Get(ctx, schemas.Mode(), subject, true)
		if mode := schemas.Mode().Main(values); err == nil && mode != "" && mode != schemas.ReadWrite {
			return nil, client.Failf(client.ExitFailed, "subject %s is in the mode %s, and accepts no new schemas", subject, mode)
		}
	}
	if err != nil {
		return nil, err
	}
	return command.Plan{part}, nil
}

func incompatible(subject string, reasons []string) error {
	var text strings.Builder
	fmt.Fprintf(&text, "the schema is not compatible with subject %s", subject)
	for _, reason := range reasons {
		text.WriteString("\n  " + visible(reason))
	}
	return client.Failf(client.ExitFailed, "%s", text.String())
}

// readable rewrites the reasons that have Confluent's notation as sentences, and drops the copy of the old schema.
func readable(messages []string) []string {
	rules := [][2]string{
		{`(?s)^\{oldSchema: .*`, ""},
		{`(?s)^\{errorType: ?['"](\w+)['"], description: ?['"](.*?)['"]?(, additionalInfo: ?['"].*['"])?\}$`, "$2 ($1)"},
		{`^\{oldSchemaVersion: (\d+)\}$`, "The old schema is version $1."},
		{`^\{.*compatibility: '(\w+)'\}$`, "The compatibility level is $1."},
	}
	reasons := slices.Clone(messages)
	for _, rule := range rules {
		pattern := regexp.MustCompile(rule[0])
		for i := range reasons {
			reasons[i] = pattern.ReplaceAllString(reasons[i], rule[1])
		}
	}
	return slices.DeleteFunc(reasons, func(reason string) bool { return reason == "" })
}

func newSchemaCheckCommand(c *connection) *cobra.Command {
	var f schemaFile
	var version versionFlag
	cmd := &cobra.Command{
		Use:   "check SUBJECT FILE",
		Short: "Test whether a schema is compatible with a subject",
		Long: `Check tests a schema as register would, and changes nothing. If the schema is not compatible, it
prints the reasons and exits with 1.` + schemaFileHelp,
		Example:           "  kserver schema check orders-value order.avsc",
		Args:              exactly("subject", "file"),
		ValidArgsFunction: c.subjectNames(true),
	}
	f.addFlags(cmd)
	cmd.Flags().Var(&version, "version", "test against only the version with this `number`, or latest")
	cmd.RunE = c.withRegistry(func(s *session, r *schemas.Client, args []string) error {
		subject := r.Qualify(args[0])
		given, err := f.load(s, r, subject, args[1])
		if err != nil {
			return err
		}
		ok, reasons, err := r.Check(s.signals, subject, int32(version), given, f.normalize)
		if err != nil {
			return err
		}
		result := struct {
			Subject    string   `json:"subject"`
			Compatible bool     `json:"compatible"`
			Reasons    []string `json:"reasons"`
		}{subject, ok, orEmpty(readable(reasons))}
		err = s.out.show(result, func(w io.Writer) (err error) {
			if ok {
				_, err = fmt.Fprintf(w, "the schema is compatible with subject %s\n", visible(subject))
			}
			return err
		})
		if err == nil && !ok {
			return incompatible(subject, result.Reasons)
		}
		return err
	})
	return cmd
}
