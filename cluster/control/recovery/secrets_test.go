package recovery

import (
	"bytes"
	"maps"
	"slices"
	"testing"

	"kserver/cluster/metadata"
)

// A broker has newer metadata, and sends it without secrets. The recovery keeps the passwords that the controller
// knows to be current, and lets no deleted or replaced one work again.
func TestRecoveryFromRedactedMetadata(t *testing.T) {
	const kept, added, plain = "listener.name.a.ssl.keystore.password", "listener.name.B.ssl.key.password", "log.retention.ms"
	broker := metadata.ConfigResource{Type: metadata.ResourceBroker, Name: "2"}
	user := func(name, salt string) metadata.Record {
		key := []byte("secret of " + name + salt)
		return &metadata.UserScramCredentialRecord{ScramCredential: metadata.ScramCredential{
			User: name, Mechanism: 1, Salt: []byte(salt), StoredKey: key, ServerKey: key, Iterations: 4096,
		}}
	}
	setting := func(key, value string) metadata.Record {
		return &metadata.ConfigRecord{Resource: broker, Name: key, Value: &value}
	}
	apply := func(image *metadata.MetadataImage, records ...metadata.Record) *metadata.MetadataImage {
		d := metadata.NewDelta(image)
		if err := d.ApplyAll(records); err != nil {
			t.Fatal(err)
		}
		return d.Image()
	}
	own := apply(metadata.NewImage("c"),
		&metadata.FeatureLevelRecord{Name: metadata.MetadataVersionFeature, Level: metadata.MetadataVersion},
		user("same", "1"), user("changed", "1"), user("deleted", "1"), setting(kept, "secret 1"))
	newer := apply(own, user("changed", "2"), user("new", "1"), &metadata.RemoveUserScramCredentialRecord{User: "deleted", Mechanism: 1},
		setting(added, "secret 2"), setting(plain, "5"))

	report := Report{Node: 2, Leader: -1, Position: Position{Epoch: 1, End: 20}}
	if err := report.SetSnapshot(newer, false); err != nil || report.Snapshot != nil || bytes.Contains(report.Redacted, []byte("secret")) {
		t.Fatalf("%v, %q, %q", err, report.Snapshot, report.Redacted)
	}
	plan, err := NewPlan(Survey{
		Self:  Report{Node: 1, Controller: true, CanVote: true, Leader: -1, Position: Position{Epoch: 1, End: 10}},
		Image: own, Voters: []int32{1, 3, 4}, Answers: []Answer{{Node: 2, Report: &report}},
	})
	if err != nil || plan.Source != 2 {
		t.Fatalf("%v, %+v", err, plan)
	}
	image, err := plan.Image(metadata.UUID{1})
	if err != nil {
		t.Fatal(err)
	}
	if image.ClusterID != "c" {
		t.Errorf("cluster id %q", image.ClusterID)
	}
	if users := image.ScramCredentials(); len(users) != 1 || string(users[0].StoredKey) != "secret of same1" {
		t.Errorf("credentials: %+v", users)
	}
	if got := image.Configs(broker); !maps.Equal(got, map[string]string{kept: "secret 1", plain: "5"}) {
		t.Errorf("settings: %v", got)
	}
	want := []string{"the password of user changed", "the password of user new", added + " of broker 2", kept + " of broker 2"}
	if !slices.Equal(plan.SetAgain, want) {
		t.Errorf("to set again: %q", plan.SetAgain)
	}
}
