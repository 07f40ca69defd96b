//go:build e2e

package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// fencedCluster has the team shop, and what an administrator has set up in and around its prefix.
type fencedCluster struct {
	user
	passwords string // the directory
	// outside is a file with all that the team must not change.
	outside string
}

func startFencedCluster(t *testing.T) fencedCluster {
	u, _ := startForUsers(t)
	u.environ = append(u.environ, "JOB_TOKEN=of the job")
	dir := directory(t, "job", "of the job", "passwords/billing-app", "of billing", "passwords/shop-1", "1", "passwords/shop-2", "2")
	c := fencedCluster{user: u, passwords: filepath.Join(dir, "passwords")}
	if err := os.Symlink("../job", filepath.Join(c.passwords, "shop-link")); err != nil {
		t.Fatal(err)
	}
	c.outside = u.file(`topics: [{name: billing-ledger, partitions: 1, config: {retention.ms: -1}}, {name: shop, partitions: 1}]
users:
  - {name: billing-app, password_env: JOB_TOKEN}
  - {name: shop-root, password_env: JOB_TOKEN}
  - {name: shop-mirror, password_env: JOB_TOKEN}
acls:
  - {principal: "User:shop-mirror", resource: topic, name: "*", operations: [read]}
  - {principal: "User:shop-app", resource: topic, name: "billing-*", operations: [read, write]}
  - {principal: "User:shop-app", resource: group, name: billing-, pattern: prefixed, operations: [read]}
  - {principal: "User:shop-admin", resource: topic, name: billing-, pattern: prefixed, operations: [alter_configs]}
  - {principal: "User:shop-schemas", resource: topic, name: _schemas, operations: [write]}
  - {principal: "User:eve", resource: topic, name: shop-, pattern: prefixed, permission: deny, operations: [all]}
  - {principal: "User:audit", resource: topic, name: shop, pattern: prefixed, operations: [read]}
  - {principal: "User:audit", resource: group, name: shop-jobs, operations: [alter_configs]}
  - {principal: "User:audit", resource: cluster, operations: [describe]}
quotas:
  - {user: shop-app, limits: {producer_byte_rate: 1000}}
  - {user: shop-worker, limits: {producer_byte_rate: 1000}}`)
	u.run(exitOK, "apply", "-f", c.outside)
	return c
}

// applyAsTeam applies entries, each of which begins with its section.
func (c fencedCluster) applyAsTeam(entries []string, flags ...string) (code int, stderr string) {
	text := ""
	for _, section := range words("topics users acls quotas") {
		var own []string
		for _, entry := range entries {
			if fields, ok := strings.CutPrefix(entry, section+" "); ok {
				own = append(own, "{"+fields+"}")
			}
		}
		text += section + ": [" + strings.Join(own, ", ") + "]\n"
	}
	code, _, stderr = c.execute(append([]string{"apply", "-f", c.file(text), "--prefix=shop-", "--password-dir", c.passwords}, flags...)...)
	return code, stderr
}

// keptUser lists a user of the administrator's, whom the team may not prune.
const keptUser = "users name: shop-mirror"

const teamACL = "acls principal: 'User:shop-app', "

var insideTheFence = []string{
	"topics name: shop-carts, config: {retention.ms: 3600000}",
	"topics name: shop-orders",
	"users name: shop-app, password_file: shop-1",
	"users name: 'User:shop-worker', password_file: ./shop-2",
	teamACL + "resource: topic, name: shop-, pattern: prefixed, operations: [all]",
	teamACL + "resource: group, name: shop-, pattern: prefixed, operations: [read, delete]",
	teamACL + "resource: transactional_id, name: shop-pay, operations: [write]",
	"acls principal: 'Group:/eu/data science, ops: night', resource: topic, name: shop-orders, operations: [read]",
	"acls principal: 'User:billing-app', resource: topic, name: shop-orders, operations: [read]",
}

// outsideTheFence has entries, with the reason why each is refused.
var outsideTheFence = [][2]string{
	{"topics name: billing-ledger, config: {retention.ms: 3600000}", "must begin with shop-"},
	{"topics name: shop, partitions: 2", "must begin with shop-"},
	{"topics name: _schemas", "the cluster manages"},
	{"users name: billing-app, password_file: shop-1", "must begin with shop-"},
	{"users name: shop-root, password_file: shop-1", "super user"},
	{"users name: shop-mirror, password_file: shop-1", "because of the ACL"},
	{"users name: shop-admin, password_file: shop-1", "alter_configs on"},
	{"users name: shop-schemas, password_file: shop-1", "write on topic _schemas"},
	{"users name: shop-unlimited, password_file: shop-1", "must first set one"},
	{"users name: shop-app, password_env: JOB_TOKEN", "variable"},
	{"users name: shop-app, password_file: billing-app", "its name must begin"},
	{"users name: shop-app, password_file: shop-1/../billing-app", "its name must begin"},
	{"users name: shop-app, password_file: ../job", "must be in --password-dir"},
	{"users name: shop-app, password_file: shop-link", "cannot be read"},
	{teamACL + "resource: cluster, operations: [alter]", "the resource must be"},
	{teamACL + "resource: user, name: shop-root, operations: [create_tokens]", "the resource must be"},
	{teamACL + "resource: delegation_token, name: shop-a, operations: [describe]", "the resource must be"},
	{teamACL + "resource: topic, name: '*', operations: [read]", "must begin with shop-"},
	{teamACL + "resource: topic, name: shop, pattern: prefixed, operations: [read]", "must begin with shop-"},
	{teamACL + "resource: group, name: billing, operations: [read]", "must begin with shop-"},
	{teamACL + "resource: group, name: shop-jobs, operations: [all]", "dead-letter"},
	{"acls principal: 'User:*', resource: topic, name: shop-carts, permission: deny, operations: [all]", "denies access"},
	{"quotas user: shop-app, limits: {producer_byte_rate: 2000}", "sets quotas"},
	{"quotas user: shop-app, client_id: shop-a, limits: {producer_byte_rate: 2000}", "sets quotas"},
	{"quotas client_id: shop-a, limits: {producer_byte_rate: 2000}", "sets quotas"},
}

func TestFenceRefusesBeforeAnyChange(t *testing.T) {
	t.Parallel()
	c := startFencedCluster(t)
	before, _ := c.run(exitOK, "export")
	for _, o := range outsideTheFence {
		code, stderr := c.applyAsTeam([]string{"topics name: shop-new", o[0]})
		if code != exitFailed || !strings.Contains(stderr, o[1]) || !strings.Contains(stderr, "input:") {
			t.Errorf("%s: exit code %d: %s", o[0], code, stderr)
		}
	}
	if _, stderr := c.applyAsTeam([]string{"topics name: a", "topics name: b", "users name: c"}); strings.Count(stderr, "outside") != 3 {
		t.Error(stderr)
	}
	renamed := "{apiVersion: kafka.strimzi.io/v1, kind: KafkaTopic, metadata: {name: shop-a}, spec: {topicName: billing-new}}"
	c.contains(exitFailed, "apply --prefix shop- -f "+c.file(renamed), "topic billing-new: outside")
	c.contains(exitFailed, "apply --prefix shop. -f "+c.file("topics: [{name: shop_a}]"), "topic shop_a: outside")
	c.contains(exitFailed, "apply --prefix U -f "+c.file("users: [{name: 'User:shop-root'}]"), "user shop-root: outside")
	c.contains(exitFailed, "apply --prefix shop- -f "+c.file("users: [{name: shop-app, password_file: shop-1}]"), "needs --password-dir")
	c.contains(exitFailed, "apply --prefix shop- --prune users -f "+c.file("users: []"), "shop-mirror cannot be pruned")
	c.contains(exitUsage, "apply --prefix shop- --prune quotas -f "+c.file("quotas: []"), "sets quotas")
	for _, prefix := range words("_ . __c _sch .schemas") {
		c.contains(exitUsage, "apply --prefix "+prefix+" -f "+c.file("acls: []"), "would cover internal topics")
	}
	c.prints(before, "export")
}

func TestNothingOutsideTheFenceChanges(t *testing.T) {
	t.Parallel()
	c := startFencedCluster(t)
	before, _ := c.run(exitOK, "export")
	r := rand.New(rand.NewPCG(1, 2))
	for range 40 {
		entries := []string{keptUser}
		for _, entry := range insideTheFence {
			if r.IntN(2) == 0 {
				entries = append(entries, entry)
			}
		}
		want := exitOK
		if r.IntN(3) == 0 {
			entries, want = append(entries, outsideTheFence[r.IntN(len(outsideTheFence))][0]), exitFailed
		}
		prune := fmt.Sprint("--prune=", []string{"topics", "users", "acls,settings", "topics,settings,users,acls"}[r.IntN(4)])
		if code, stderr := c.applyAsTeam(entries, prune); code != want {
			t.Fatalf("%q %s: exit code %d: %s", entries, prune, code, stderr)
		}
		c.prints("", "apply", "-f", c.outside, "--dry-run") // this compares the passwords too
	}
	if code, stderr := c.applyAsTeam([]string{keptUser}, "--prune=topics,users,acls"); code != exitOK {
		t.Fatal(stderr)
	}
	c.prints(before, "export")
}

// A user of such a cluster could use all resources that have no ACL.
func TestFenceSetsNoPasswordOnAnOpenCluster(t *testing.T) {
	t.Parallel()
	u := openCluster(t)
	file := u.file("users: [{name: shop-app, password_file: shop-app}]")
	u.contains(exitFailed, "apply --prefix shop- --password-dir "+directory(t, "shop-app", "secret")+" -f "+file, "sets no passwords here")
}

func TestFenceCountsTheQuotaOfTheTeamsName(t *testing.T) {
	t.Parallel()
	u, _ := startForUsers(t)
	u.runAll("quota set --user shop producer_byte_rate=1000", "acl add --user shop-app --topic billing-ledger read")
	file := u.file("users: [{name: shop-app, password_file: shop-1}]")
	apply := "apply --prefix shop- --password-dir " + directory(t, "shop-1", "1") + " -f " + file
	u.contains(exitFailed, apply, "must first set one")
	u.runAll("quota set --user shop-app producer_byte_rate=1000")
	u.contains(exitOK, apply, "Outside the prefix, the user has the ACL allow User:shop-app read on topic billing-ledger")
}

func TestFenceAcceptsAnUnchangedPasswordForOneMechanism(t *testing.T) {
	t.Parallel()
	u, _ := startForUsers(t)
	u.setPassword("shop-app", "1", "--mechanism", "scram-sha-512")
	u.runAll("acl add --user shop-app --cluster describe")
	file := u.file("users: [{name: shop-app, password_file: shop-1}]")
	u.contains(exitOK, "apply --prefix shop- --password-dir "+directory(t, "shop-1", "1")+" -f "+file, "nothing to change")
}
