package recovery

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
)

var broker2 = metadata.ConfigResource{Type: metadata.ResourceBroker, Name: "2"}

func scramUser(name, salt string) metadata.Record {
	key := []byte("secret of " + name + salt)
	return &metadata.UserScramCredentialRecord{ScramCredential: metadata.ScramCredential{
		User: name, Mechanism: 1, Salt: []byte(salt), StoredKey: key, ServerKey: key, Iterations: 4096,
	}}
}

func brokerSetting(key, value string) metadata.Record {
	return &metadata.ConfigRecord{Resource: broker2, Name: key, Value: &value}
}

// imageWith applies records to image, or to the image of a new cluster if that is nil.
func imageWith(t *testing.T, image *metadata.MetadataImage, records ...metadata.Record) *metadata.MetadataImage {
	if image == nil {
		level := &metadata.FeatureLevelRecord{Name: metadata.MetadataVersionFeature, Level: metadata.MetadataVersion}
		image = imageWith(t, metadata.NewImage("c"), level)
	}
	d := metadata.NewDelta(image)
	if err := d.ApplyAll(records); err != nil {
		t.Fatal(err)
	}
	return d.Image()
}

func answerWith(t *testing.T, node int32, end int64, image *metadata.MetadataImage, withSecrets bool) Answer {
	report := Report{Node: node, Leader: -1, Position: Position{Epoch: 1, End: end}}
	if err := report.SetSnapshot(image, Request{WithSecrets: withSecrets}); err != nil {
		t.Fatal(err)
	}
	return Answer{Node: node, Report: &report}
}

func surveyWith(own *metadata.MetadataImage, answers ...Answer) Survey {
	return Survey{
		Self:  Report{Node: 1, Controller: true, CanVote: true, Leader: -1, Position: Position{Epoch: 1, End: 10}},
		Image: own, Voters: []int32{1, 8, 9}, Answers: answers,
	}
}

func recoverWith(t *testing.T, s Survey) (*Plan, *metadata.MetadataImage) {
	t.Helper()
	plan, err := NewPlan(s)
	if err != nil || len(plan.Refusals) > 0 {
		t.Fatalf("%v, %+v", err, plan)
	}
	image, err := plan.Image(metadata.UUID{1})
	if err != nil {
		t.Fatal(err)
	}
	return plan, image
}

func storedKeys(image *metadata.MetadataImage) (keys []string) {
	for _, c := range image.ScramCredentials() {
		keys = append(keys, strings.TrimPrefix(string(c.StoredKey), "secret of "))
	}
	return keys
}

// A broker has newer metadata, and sends it without secrets. The recovery keeps what the controller has, and says so.
func TestRecoveryFromRedactedMetadata(t *testing.T) {
	const a, b = "listener.name.a.ssl.", "listener.name.B.ssl."
	own := imageWith(t, nil, scramUser("same", "1"), scramUser("changed", "1"), scramUser("deleted", "1"),
		brokerSetting(a+"keystore.location", "one"), brokerSetting(a+"keystore.password", "secret 1"),
		brokerSetting(a+"truststore.certificates", "old CA"))
	newer := imageWith(t, own, scramUser("changed", "2"), scramUser("new", "1"),
		&metadata.RemoveUserScramCredentialRecord{User: "deleted", Mechanism: 1},
		brokerSetting(a+"keystore.location", "two"), brokerSetting(a+"keystore.password", "secret 2"),
		brokerSetting(a+"keystore.type", "PEM"),
		brokerSetting(b+"keystore.location", "three"), brokerSetting(b+"key.password", "secret 3"),
		brokerSetting(a+"truststore.certificates", "new CA"), brokerSetting(b+"truststore.certificates", "secret PRIVATE KEY"),
		brokerSetting("log.retention.ms", "5"))

	answer := answerWith(t, 2, 20, newer, false)
	if r := answer.Report; r.Snapshot != nil || bytes.Contains(r.Redacted, []byte("secret")) {
		t.Fatalf("%q, %q", r.Snapshot, r.Redacted)
	}
	plan, image := recoverWith(t, surveyWith(own, answer))
	if plan.Source != 2 || image.ClusterID != "c" {
		t.Errorf("source %d, cluster id %q", plan.Source, image.ClusterID)
	}
	if got := storedKeys(image); !slices.Equal(got, []string{"changed1", "same1"}) {
		t.Errorf("credentials: %q", got)
	}
	if got := image.Configs(broker2); !maps.Equal(got, map[string]string{
		a + "keystore.location": "one", a + "keystore.password": "secret 1", a + "truststore.certificates": "new CA",
		"log.retention.ms": "5",
	}) {
		t.Errorf("settings: %v", got)
	}
	want := []string{
		"listener.name.a.ssl.keystore.* of broker 2: the older settings are in effect",
		"listener.name.b.ssl.keystore.* of broker 2: the broker's static settings are in effect",
		"listener.name.b.ssl.truststore.* of broker 2: the broker's static settings are in effect",
		"the password of user changed: the older one is in effect",
		"the password of user new: it is lost",
	}
	if !slices.Equal(plan.SetAgain, want) {
		t.Errorf("to set again: %q", plan.SetAgain)
	}

	repeat := surveyWith(image)
	repeat.Voters = []int32{1}
	if plan, err := NewPlan(repeat); err != nil || !plan.Recovered || !slices.Equal(plan.SetAgain, want) {
		t.Errorf("repeated: %v, %+v", err, plan)
	}
}

func TestLongListOfSecretsFitsInTheNote(t *testing.T) {
	var users []metadata.Record
	for i := range 2000 {
		users = append(users, scramUser(fmt.Sprint("user", i), "1"))
	}
	plan, image := recoverWith(t, surveyWith(imageWith(t, nil), answerWith(t, 2, 20, imageWith(t, nil, users...), false)))
	r := image.Recovery()
	if size := len(*r.Record().(*metadata.ConfigRecord).Value); size >= 1<<15 || len(r.SetAgain) == 0 || len(plan.SetAgain) != len(users) {
		t.Errorf("a note of %d bytes names %d of %d secrets", size, len(r.SetAgain), len(plan.SetAgain))
	}
}

func TestRecoveryLocksNoNodeOut(t *testing.T) {
	answer := answerWith(t, 2, 20, imageWith(t, nil, scramUser("broker", "1")), false)
	answer.Report.Logins = []configs.ScramLogin{{User: "broker", Mechanism: 1}}
	s := surveyWith(imageWith(t, nil), answer)
	if plan, err := NewPlan(s); err != nil || len(plan.Refusals) != 1 || !strings.Contains(plan.Refusals[0], "logs in as user broker") {
		t.Errorf("%v, %+v", err, plan)
	}
	s.Self.Logins = answer.Report.Logins // the controller has the password in its settings
	recoverWith(t, s)
}

func TestRecoveryPrefersAnswersWithSecrets(t *testing.T) {
	own := imageWith(t, nil)
	newer := imageWith(t, own, scramUser("bob", "1"))
	for name, answers := range map[string][]Answer{
		"another listener": {answerWith(t, 2, 20, newer, false), answerWith(t, 2, 20, newer, true), answerWith(t, 2, 20, newer, false)},
		"another broker":   {answerWith(t, 2, 20, newer, false), answerWith(t, 3, 20, newer, true)},
		"a lagging broker": {answerWith(t, 2, 20, newer, false), answerWith(t, 3, 19, newer, true)},
	} {
		if plan, image := recoverWith(t, surveyWith(own, answers...)); len(plan.SetAgain) > 0 || len(storedKeys(image)) != 1 {
			t.Errorf("%s: credentials %q, to set again: %q", name, storedKeys(image), plan.SetAgain)
		}
	}
}
