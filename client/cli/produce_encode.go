package cli

import (
	"fmt"
	"os"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client"
	"kserver/client/schemas"
	"kserver/schema"
)

// encodeOptions are the flags of produce that select schemas.
type encodeOptions struct{ value, valueMessage, key, keyMessage string }

func (o *encodeOptions) addFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&o.value, "schema", "", "encode each value from JSON with this `schema`: SUBJECT, SUBJECT:VERSION, or a file to register")
	f.StringVar(&o.key, "key-schema", "", "encode each key from JSON with this `schema`, given as for --schema")
	f.StringVar(&o.valueMessage, "message", "", "encode values as the Protobuf message with this full `name` instead of the schema's first")
	f.StringVar(&o.keyMessage, "key-message", "", "encode keys as the Protobuf message with this full `name`")
}

func (o encodeOptions) check(cmd *cobra.Command) error {
	for _, flag := range []string{"schema", "key-schema"} {
		if f := cmd.Flags().Lookup(flag); f.Changed && f.Value.String() == "" {
			return client.Usagef("--%s is empty", flag)
		}
	}
	switch {
	case o.valueMessage != "" && o.value == "":
		return client.Usagef("--message needs --schema")
	case o.keyMessage != "" && o.key == "":
		return client.Usagef("--key-message needs --key-schema")
	case cmd.Flags().Changed("registry") && o.key == "" && o.value == "":
		return client.Usagef("--registry needs --schema or --key-schema")
	}
	return nil
}

// recordEncoder converts keys and values from JSON. Each encoder is nil if the bytes are sent as they are.
type recordEncoder struct{ key, value *schemas.Encoder }

func newRecordEncoder(s *session, topic string, o encodeOptions) (e recordEncoder, err error) {
	if o.key == "" && o.value == "" {
		return e, nil
	}
	r, err := s.conn.openRegistry(true)
	if err != nil {
		return e, err
	}
	defer r.Close()
	if o.key != "" {
		e.key, err = newEncoder(s, r, o.key, o.keyMessage, r.Qualify(topic+"-key"))
	}
	if o.value != "" && err == nil {
		e.value, err = newEncoder(s, r, o.value, o.valueMessage, r.Qualify(topic+"-value"))
	}
	return e, printable(err)
}

// newEncoder finds the schema that a flag names. A file is registered under subject.
func newEncoder(s *session, r *schemas.Client, name, message, subject string) (*schemas.Encoder, error) {
	if _, err := os.Stat(name); err != nil || typeOfFile(name) == "" { // subjects may be named like files
		named, version := cutVersion(name)
		v, err := r.Version(s.signals, r.Qualify(named), version, false)
		if schemas.IsNotFound(err) && typeOfFile(name) != "" {
			return nil, client.Failf(client.ExitNotFound, "there is neither a file nor a subject %s", name)
		}
		if err != nil {
			return nil, err
		}
		if path := schemas.ContextPath(r.Qualify(named)); path != schemas.ContextPath(subject) {
			s.out.note("id %d belongs to another context: consumers need a registry URL that ends in %s", v.ID, path)
		}
		return r.NewEncoder(s.signals, v, message)
	}
	given, err := schemaFile{}.load(s, r, subject, name)
	if err != nil {
		return nil, err
	}
	v, added, err := registerSchema(s.signals, r, subject, given, false)
	if err != nil {
		return nil, err
	}
	if added {
		s.out.note("subject %s: registered version %d with id %d", subject, v.Version, v.ID)
	}
	return r.NewEncoder(s.signals, v, message)
}

// encode converts the key and the value of a record. Null stays null.
func (e recordEncoder) encode(r *kgo.Record) error {
	// A header from the input would override the id in front of the new bytes.
	r.Headers = slices.DeleteFunc(r.Headers, func(h kgo.RecordHeader) bool {
		return h.Key == schema.KeyHeader && e.key != nil || h.Key == schema.ValueHeader && e.value != nil
	})
	if e.key != nil && r.Key != nil {
		key, err := e.key.EncodeKey(r.Key)
		if err != nil {
			return printable(fmt.Errorf("the key does not match the schema: %w", err))
		}
		r.Key = key
	}
	if e.value != nil && r.Value != nil {
		value, err := e.value.Encode(r.Value)
		if err != nil {
			return printable(fmt.Errorf("the value does not match the schema: %w", err))
		}
		r.Value = value
	}
	return nil
}
