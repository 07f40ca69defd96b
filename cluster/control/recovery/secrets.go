package recovery

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/protocol/recordbatch"
)

// The secrets in the metadata are the keys of SCRAM credentials, and passwords in dynamic broker settings.
// A salt is sent to anybody who starts a login, and the HMAC of a delegation token is not stored.

// SetSnapshot adds the metadata at r.Position to the report.
func (r *Report) SetSnapshot(image *metadata.MetadataImage, withSecrets bool) error {
	into := &r.Snapshot
	if blanks := blankSecrets(image); !withSecrets && len(blanks) > 0 {
		d := metadata.NewDelta(metadata.NewImage("")) // a copy, because image may have an open transaction
		if err := d.ApplyAll(append(metadata.Changes(d.Next, image), blanks...)); err != nil {
			return err
		}
		image, into = d.Image(), &r.Redacted
	}
	return metadata.Snapshot{Image: image}.Encode(r.Position.SnapshotID(), 0, func(b recordbatch.Batch) error {
		*into = append(*into, b...)
		return nil
	})
}

// blankSecrets returns a record for each secret of an image, which replaces it with an empty value.
func blankSecrets(image *metadata.MetadataImage) (records []metadata.Record) {
	for _, c := range image.ScramCredentials() {
		blank := metadata.ScramCredential{User: c.User, Mechanism: c.Mechanism, Salt: c.Salt, Iterations: c.Iterations}
		records = append(records, &metadata.UserScramCredentialRecord{ScramCredential: blank})
	}
	for _, name := range image.ConfigResources(metadata.ResourceBroker) {
		broker := metadata.ConfigResource{Type: metadata.ResourceBroker, Name: name}
		for _, key := range slices.Sorted(maps.Keys(image.Configs(broker))) {
			if configs.MayBeSecret(key) {
				records = append(records, &metadata.ConfigRecord{Resource: broker, Name: key, Value: new("")})
			}
		}
	}
	return records
}

// restoreSecrets fills the blanks of redacted metadata from this node's older metadata. A credential with another
// salt has a newer password, and is removed so that the old one does not work again. A setting has no such
// evidence, so it keeps the older value.
func (p *Plan) restoreSecrets(redacted, own *metadata.MetadataImage) (*metadata.MetadataImage, error) {
	var records []metadata.Record
	for _, blank := range blankSecrets(redacted) {
		switch r := blank.(type) {
		case *metadata.UserScramCredentialRecord:
			if c, ok := own.ScramCredential(r.User, r.Mechanism); ok && bytes.Equal(c.Salt, r.Salt) && c.Iterations == r.Iterations {
				r.ScramCredential = *c
			} else {
				blank = &metadata.RemoveUserScramCredentialRecord{User: r.User, Mechanism: r.Mechanism}
				p.SetAgain = append(p.SetAgain, "the password of user "+r.User)
			}
		case *metadata.ConfigRecord:
			r.Value = nil
			if value, ok := own.Configs(r.Resource)[r.Name]; ok {
				r.Value = &value
			}
			p.SetAgain = append(p.SetAgain, fmt.Sprintf("%s of broker %s", r.Name, cmp.Or(r.Resource.Name, "default")))
		}
		records = append(records, blank)
	}
	p.SetAgain = slices.Compact(p.SetAgain) // a user may have both mechanisms
	d := metadata.NewDelta(redacted)
	if err := d.ApplyAll(records); err != nil {
		return nil, err
	}
	return d.Image(), nil
}
