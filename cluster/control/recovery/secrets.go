package recovery

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/protocol/recordbatch"
)

// The secrets in the metadata are the keys of SCRAM credentials, and passwords in dynamic broker settings.
// A salt is sent to anybody who starts a login, and the HMAC of a delegation token is not stored.

// SetSnapshot adds the metadata at r.Position to the report. While the node has a leader, no recovery is possible, so
// nobody gets the secrets.
func (r *Report) SetSnapshot(image *metadata.MetadataImage, req Request) error {
	into := &r.Snapshot
	if blanks := blankSecrets(image); len(blanks) > 0 && (!req.WithSecrets || r.Leader >= 0) {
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
			if configs.IsSecret(key, image.Configs(broker)[key]) {
				records = append(records, &metadata.ConfigRecord{Resource: broker, Name: key, Value: new("")})
			}
		}
	}
	return records
}

// restoreSecrets fills the blanks of redacted metadata from older metadata, and notes in the plan what may be outdated.
func (p *Plan) restoreSecrets(redacted, older *metadata.MetadataImage) (*metadata.MetadataImage, error) {
	var records []metadata.Record
	for _, blank := range blankSecrets(redacted) {
		switch r := blank.(type) {
		case *metadata.UserScramCredentialRecord:
			records = append(records, p.restoreCredential(r.ScramCredential, older))
		case *metadata.ConfigRecord:
			records = append(records, p.restoreSettings(r.Resource, configs.SettingGroup(r.Name), redacted, older)...)
		}
	}
	slices.Sort(p.SetAgain)
	p.SetAgain = slices.Compact(p.SetAgain) // a user may have both mechanisms, and a key store several secrets
	d := metadata.NewDelta(redacted)
	if err := d.ApplyAll(records); err != nil {
		return nil, err
	}
	return d.Image(), nil
}

// restoreCredential keeps the older credential of a user. Another salt does not prove another password, and a
// node may need it to log in.
func (p *Plan) restoreCredential(blank metadata.ScramCredential, older *metadata.MetadataImage) metadata.Record {
	if c, ok := older.ScramCredential(blank.User, blank.Mechanism); ok {
		if !bytes.Equal(c.Salt, blank.Salt) || c.Iterations != blank.Iterations {
			p.SetAgain = append(p.SetAgain, "the password of user "+blank.User+": the older one is in effect")
		}
		return &metadata.UserScramCredentialRecord{ScramCredential: *c}
	}
	login := configs.ScramLogin{User: blank.User, Mechanism: blank.Mechanism}
	at := slices.IndexFunc(p.reports, func(r *Report) bool { return slices.Contains(r.Logins, login) })
	if at >= 0 && !slices.Contains(p.report(p.Node).Logins, login) { // a node accepts its own login without a stored credential
		p.refuse("node %d logs in as user %s, whose password this node does not have, and node %d did not send its secrets: "+
			"run the command with the sasl.jaas.config of node %[3]d or of one of its super.users; see docs/cluster/recover.md",
			p.reports[at].Node, blank.User, p.Source)
	}
	p.SetAgain = append(p.SetAgain, "the password of user "+blank.User+": it is lost")
	return &metadata.RemoveUserScramCredentialRecord{User: blank.User, Mechanism: blank.Mechanism}
}

// restoreSettings returns the records that give a group of settings its older values.
func (p *Plan) restoreSettings(broker metadata.ConfigResource, group string, redacted, older *metadata.MetadataImage) []metadata.Record {
	var records []metadata.Record
	for _, key := range slices.Sorted(maps.Keys(redacted.Configs(broker))) {
		if configs.SettingGroup(key) == group {
			records = append(records, &metadata.ConfigRecord{Resource: broker, Name: key})
		}
	}
	effect := "the broker's static settings are in effect"
	for _, key := range slices.Sorted(maps.Keys(older.Configs(broker))) {
		if configs.SettingGroup(key) == group {
			records = append(records, &metadata.ConfigRecord{Resource: broker, Name: key, Value: new(older.Configs(broker)[key])})
			effect = "the older settings are in effect"
		}
	}
	p.SetAgain = append(p.SetAgain, fmt.Sprintf("%s of broker %s: %s", group, cmp.Or(broker.Name, "default"), effect))
	return records
}

// notedSecrets returns as much of SetAgain as is sure to fit in the note of the recovery.
func (p *Plan) notedSecrets() []string {
	room := 24 << 10
	for i, text := range p.SetAgain {
		quoted, _ := json.Marshal(text) // a string always encodes
		if room -= len(quoted) + 1; room < 0 {
			return append(p.SetAgain[:i:i], fmt.Sprintf("and %d more", len(p.SetAgain)-i))
		}
	}
	return p.SetAgain
}
