package configs

import (
	"fmt"
	"strings"
	"testing"
)

func parsePairs(pairs ...string) (*Broker, error) {
	var list []Setting
	for i := 0; i < len(pairs); i += 2 {
		list = append(list, FlagSetting(pairs[i], pairs[i+1]))
	}
	return ParseBroker(list...)
}

func TestInitialUsers(t *testing.T) {
	b, err := parsePairs(initialUsersKey, `SCRAM-SHA-256=[name=a,password="se,cr]\"et"], SCRAM-SHA-512=[name=a,password=x=y,iterations=8192]`)
	if err != nil {
		t.Fatal(err)
	}
	if u := b.InitialUsers; len(u) != 2 || u[0].Password != `se,cr]"et` || u[1].Password != "x=y" || u[1].Iterations != 8192 {
		t.Errorf("%+v", u)
	}
	for _, e := range b.Effective() {
		if strings.Contains(e.Value, "x=y") {
			t.Errorf("%s shows a password", e.Def.Name)
		}
	}
	for _, bad := range []string{
		"secret", "SCRAM-SHA-1=[name=a,password=secret]", "SCRAM-SHA-256=[name=a,password=secret", "SCRAM-SHA-256=[password=secret]",
		`SCRAM-SHA-256=[name=a,password="secret]`, "SCRAM-SHA-256=[name=a,password=x,secret=y]", "SCRAM-SHA-256=[name=secret]",
		"SCRAM-SHA-256=[name=a,password=secret,iterations=1]", "SCRAM-SHA-256=[name=secret,saltedpassword=AAAA,salt=AAAA]",
		"SCRAM-SHA-256=[name=a,password=secret],SCRAM-SHA-256=[name=a,password=secret]",
	} {
		if _, err := parsePairs(initialUsersKey, bad); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", bad, err)
		}
	}
}

func TestWhoFormsACluster(t *testing.T) {
	const servers = "127.0.0.1:9093,127.0.0.2:9093"
	for _, test := range []struct{ servers, initial, want string }{
		{servers, "", "voters [], own 127.0.0.2:9093, others [127.0.0.1:9093]"},
		{servers, "none", "voters [], own :0, others [127.0.0.1:9093]"},
		{servers, "standalone", "voters [], own :0, others [127.0.0.1:9093]"},
		{"service:9093", "", "voters [], own :0, others [service:9093]"},
		{"127.0.0.2:9093,far:9093", "", "voters [], own :0, others [far:9093]"},
		{"b:1,c:1", "1@a:1:AAAAAAAAAAAAAAAAAAAAAg,2@b:1", "voters [{1 a 1} {2 b 1}], own :0, others [c:1]"},
		{"", "2@b:1,3@c:1", "voters [], own :0, others [b:1 c:1]"},
		{"", "none", "no other controller is configured"},
		{"", "1@a", "not of the form"},
	} {
		b, err := parsePairs("node.id", "1", "listeners", "PLAINTEXT://127.0.0.2:9092,CONTROLLER://127.0.0.2:9093",
			"controller.quorum.bootstrap.servers", test.servers, initialControllersKey, test.initial)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintf("voters %v, own %v, others %v", b.Quorum.Voters, b.Quorum.Own, b.Quorum.Others)
		}
		if !strings.Contains(got, test.want) {
			t.Errorf("%q, %q: %s", test.servers, test.initial, got)
		}
	}
}
