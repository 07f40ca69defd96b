package adopt

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"kserver/cluster/control/snapshots"
	"kserver/cluster/metadata"
	"kserver/security/acl"
	"kserver/security/sasl"
)

// SCRAM credentials and delegation tokens that Kafka wrote are valid after adoption, and are given
// back unchanged.
func TestLoginsComeAlong(t *testing.T) {
	fsys := goldenFS(t)
	theirs := readLog(t, fsys, metadataDir).draft.Image()
	carry(t, Adopt, fsys)
	ours := readLog(t, fsys, metadataDir).draft.Image()
	carry(t, GiveBack, fsys)
	again := readLog(t, fsys, metadataDir).draft.Image()

	c, found := ours.ScramCredential("alice", int8(sasl.SHA256))
	if !found {
		t.Fatal("alice has no password")
	}
	salted, err := sasl.SHA256.SaltedPassword("password of alice", c.Salt, int(c.Iterations))
	must(t, err)
	want := sasl.SHA256.Credential(salted, c.Salt, int(c.Iterations))
	if diff := cmp.Diff(want, sasl.ScramCredential{Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: int(c.Iterations)}); diff != "" {
		t.Error(diff)
	}
	tokens := ours.DelegationTokens()
	if len(tokens) != 1 || tokens[0].Owner != "User:alice" || tokens[0].Expires <= tokens[0].Issued {
		t.Errorf("tokens %+v", tokens)
	}
	if diff := cmp.Diff(theirs.ScramCredentials(), ours.ScramCredentials()) + cmp.Diff(theirs.DelegationTokens(), ours.DelegationTokens()); diff != "" {
		t.Errorf("adopted: %s", diff)
	}
	if diff := cmp.Diff(theirs.ScramCredentials(), again.ScramCredentials()) + cmp.Diff(theirs.DelegationTokens(), again.DelegationTokens()); diff != "" {
		t.Errorf("given back: %s", diff)
	}
}

func TestDeletedCredentialsStayDeleted(t *testing.T) {
	fsys := goldenFS(t)
	carry(t, Adopt, fsys)
	ours := readLog(t, fsys, metadataDir).draft.Image()
	for _, c := range ours.ScramCredentials() {
		appendKafka(t, fsys, &metadata.RemoveUserScramCredentialRecord{User: c.User, Mechanism: c.Mechanism})
	}
	appendKafka(t, fsys, &metadata.RemoveDelegationTokenRecord{ID: ours.DelegationTokens()[0].ID})
	carry(t, GiveBack, fsys)
	theirs := readLog(t, fsys, metadataDir).draft.Image()
	if credentials, tokens := len(theirs.ScramCredentials()), len(theirs.DelegationTokens()); credentials+tokens > 0 {
		t.Errorf("Kafka has %d credentials and %d tokens", credentials, tokens)
	}
}

// A snapshot has no record of a removal.
func TestDeletionsBeforeASnapshotStayDeleted(t *testing.T) {
	t.Run("at once", func(t *testing.T) { deleteBeforeASnapshot(t, false) })
	t.Run("after an interrupted return", func(t *testing.T) { deleteBeforeASnapshot(t, true) })
}

func deleteBeforeASnapshot(t *testing.T, interrupted bool) {
	fsys := goldenFS(t)
	rule := acl.Binding{Resource: acl.Topic, Name: "t", Pattern: acl.Literal, Principal: "User:alice", Host: "*",
		Operation: acl.Read, Permission: acl.Allow}
	appendKafka(t, fsys, &metadata.AccessControlEntryRecord{ID: metadata.UUID{1}, Rule: rule})
	carry(t, Adopt, fsys)
	if interrupted {
		must(t, carry(t, PlanReturn, fsys).appendToKafkaLog())
	}
	ours := readLog(t, fsys, metadataDir).draft.Image()
	removals := []metadata.Record{
		&metadata.RemoveAccessControlEntryRecord{ID: metadata.UUID{1}},
		&metadata.RemoveDelegationTokenRecord{ID: ours.DelegationTokens()[0].ID},
	}
	for _, c := range ours.ScramCredentials() {
		removals = append(removals, &metadata.RemoveUserScramCredentialRecord{User: c.User, Mechanism: c.Mechanism})
	}
	appendKafka(t, fsys, removals...)
	log := readLog(t, fsys, metadataDir)
	dir := snapshots.Dir{FS: fsys, Path: filepath.Join(goldenDir, metadataDir)}
	_, err := dir.Save(metadata.SnapshotID{EndOffset: log.end, Epoch: log.epoch}, metadata.Snapshot{Image: log.draft.Image()}, time.Now())
	must(t, err)

	carry(t, GiveBack, fsys)
	theirs := readLog(t, fsys, metadataDir).draft.Image()
	if acls, users, tokens := theirs.ACLs().Len(), len(theirs.ScramCredentials()), len(theirs.DelegationTokens()); acls+users+tokens > 0 {
		t.Errorf("Kafka has %d ACLs, %d credentials and %d tokens", acls, users, tokens)
	}
}
