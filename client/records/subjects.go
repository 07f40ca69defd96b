package records

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client"
	"kserver/client/records/payload"
	"kserver/protocol/recordbatch"
	"kserver/schema/catalog"
	"kserver/schema/parsers"
)

// ReadCatalog returns the state of the registry that stores its schemas in the cluster, which is empty if there is
// none. It reads the whole topic through cl, and so with that user's permissions.
func ReadCatalog(ctx context.Context, cl *kgo.Client) (*catalog.Catalog, error) {
	c := catalog.New(parsers.All)
	t, err := openTopic(ctx, cl, schemasTopic, false)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return c, nil
	} else if err != nil {
		return nil, err
	}
	places, err := client.Locate(ctx, kadm.NewClient(cl), schemasTopic, nil, client.Position{Kind: client.AtStart}, false)
	if err != nil {
		return nil, err
	}
	for _, p := range places {
		for at := p.Start; at < p.End; {
			read, err := t.read(ctx, p.Partition, at, func(_ recordbatch.Batch, r *recordbatch.Record, offset int64) bool {
				if offset >= at {
					_ = c.Apply(catalog.Record{Key: r.Key, Value: r.Value}) // a registry skips such a record too
				}
				return c.Bytes() <= maxSchemaBytes
			})
			if err != nil {
				return nil, err
			}
			if c.Bytes() > maxSchemaBytes {
				return nil, fmt.Errorf("the topic %s has more than %d MiB of schemas", schemasTopic, maxSchemaBytes>>20)
			}
			at = read.next
		}
	}
	return c, nil
}

// ErrHidden means that the user may not see a subject, or one that it is an alias of or refers to.
var ErrHidden = errors.New("you may not describe this subject, or one that it uses")

// Latest returns the parsed schema with which a producer writes for a subject. visible is as in FromRegistry.
func Latest(c *catalog.Catalog, subject string, visible func(subject string) bool) (*payload.Schema, error) {
	subject, err := catalog.Qualify(subject)
	if err != nil {
		return nil, err
	}
	if !visible(subject) || !visible(c.Alias(subject)) {
		return nil, ErrHidden
	}
	v, err := c.Version(c.Alias(subject), catalog.Latest, catalog.Live)
	if err != nil {
		return nil, err
	}
	if !(&registryView{visible: visible}).referencesVisible(c, v) {
		return nil, ErrHidden
	}
	found := describe(v)
	found.Parsed, err = c.Parse(v)
	return found, err
}
