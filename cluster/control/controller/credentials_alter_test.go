package controller

import (
	"testing"

	"kserver/cluster/metadata"
)

// The validation and the error messages match Kafka's ScramControlManager.
func TestPlanCredentials(t *testing.T) {
	d := metadata.NewDelta(metadata.NewImage("c"))
	if err := d.ApplyAll([]metadata.Record{&metadata.UserScramCredentialRecord{ScramCredential: metadata.ScramCredential{User: "bob", Mechanism: 1}}}); err != nil {
		t.Fatal(err)
	}
	set := func(user string, mechanism int8, iterations int32) CredentialChange {
		return CredentialChange{User: user, Mechanism: mechanism, Iterations: iterations, Salt: []byte("s"), SaltedPassword: []byte("p")}
	}
	remove := func(user string, mechanism int8) CredentialChange {
		return CredentialChange{User: user, Mechanism: mechanism, Remove: true}
	}
	const twice = "A user credential cannot be altered twice in the same request"
	changes := []CredentialChange{
		set("a", 1, 4096), set("b", 2, 16384), remove("bob", 1), set("c", 1, 4095), set("d", 1, 16385), set("", 1, 4096), set("e", 3, 4096),
		remove("f", 1), set("g", 1, 4096), set("g", 2, 4096), remove("h", 0),
	}
	want := []string{
		"", "", "", "Too few iterations", "Too many iterations", "Username must not be empty", "Unknown SCRAM mechanism",
		"Attempt to delete a user credential that does not exist", twice, twice, "Unknown SCRAM mechanism",
	}
	results, records := planCredentials(d.Image(), changes, nil)
	for i, r := range results {
		if r == nil && want[i] != "" || r != nil && r.Message != want[i] {
			t.Errorf("%+v: %v, want %q", changes[i], r, want[i])
		}
	}
	if len(records) != 3 {
		t.Fatalf("%d records", len(records))
	}
	d = metadata.NewDelta(d.Image())
	if err := d.ApplyAll(records); err != nil {
		t.Fatal(err)
	}
	all := d.Image().ScramCredentials()
	if len(all) != 2 || all[0].User != "a" || len(all[0].StoredKey) != 32 || len(all[1].ServerKey) != 64 || string(all[1].StoredKey) == "p" {
		t.Errorf("%+v", all)
	}
}
