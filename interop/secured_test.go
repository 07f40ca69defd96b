package interop

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/interop/broker"
)

// ways are the authentication methods that clients try: SSL with a certificate, and SASL_SSL with each mechanism.
var ways = []string{waySSL, wayPlain, wayScram, wayToken}

const waySSL, wayPlain, wayScram, wayToken = "SSL", "PLAIN", "SCRAM-SHA-512", "OAUTHBEARER"

// securedClient is a client with a user, a topic and a group named after it. For each authentication
// method, try writes the method's name to the topic, reads the record as a group member, commits, and
// tries to write to another user's topic.
type securedClient struct {
	name string
	ways []string
	try  tryWays
}

// attempt is the result for one authentication method: the value read, and the error from writing to
// another user's topic.
type attempt struct{ way, read, refusal string }

var securedClients = []securedClient{
	{"java-2.1.1", ways, securedProgram(javaProgram("2.1.1", "JavaSecured"))},
	{"java-4.4.0", ways, securedProgram(javaProgram("4.4.0", "JavaSecured"))},
	{"franz-go", ways, eachWay(franzSecured)},
	{"librdkafka", ways, eachWay(librdkafkaSecured)},
	{"sarama", ways, eachWay(saramaSecured)},
	{"kafka-go", ways, eachWay(kafkaGoSecured)},
	{"kcat", []string{waySSL, wayPlain, wayScram}, eachWay(kcatSecured)}, // Debian's librdkafka cannot fetch tokens
	{"confluent-kafka-python", ways, securedProgram(pythonProgram("confluent_kafka_client.py"))},
	{"kafka-python", ways, securedProgram(pythonProgram("kafka_python_client.py"))},
	{"aiokafka", ways, securedProgram(pythonProgram("aiokafka_client.py"))},
	{"kafkajs", ways, securedProgram(nodeProgram("kafkajs_client.js"))},
	{"platformatic-kafka", ways, securedProgram(nodeProgram("platformatic_client.js"))},
}

// TestSecuredClients creates users and ACLs with Kafka's tools. Every client then connects with each
// method it supports. Authorized operations must succeed and the others must be denied.
func TestSecuredClients(t *testing.T) {
	t.Parallel()
	javaTools(t)
	s := startSecured(t)
	newAccount := func(name string) *account {
		a, err := s.newAccount(name)
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
	accounts := make(map[string]*account)
	var names []string
	for _, c := range securedClients {
		accounts[c.name] = newAccount(c.name)
		names = append(names, c.name)
	}
	s.serveTokens(t, accounts)
	admin := newAccount("admin")
	client := newKgoAt(t, strings.Join(admin.addresses(waySSL), ","), kgo.DialTLSConfig(admin.tls()))
	created, err := kadm.NewClient(client).CreateTopics(testContext(t), 1, -1, nil, names...)
	if err == nil {
		err = created.Error()
	}
	if err != nil {
		t.Fatal(err)
	}

	certified := writeFile(t, "ssl.properties", fmt.Sprintf("security.protocol=SSL\nssl.keystore.type=PEM\nssl.keystore.location=%s\n"+
		"ssl.truststore.type=PEM\nssl.truststore.location=%s\n", s.file("admin.pem"), s.file("ca.pem")))
	known := writeFile(t, "plain.properties", s.properties(wayPlain, "plain.PlainLoginModule", "admin", admin.password))
	t.Run("permit", func(t *testing.T) {
		for name, a := range accounts {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				runTool(t, "", classConfigs, "--bootstrap-server", a.addresses(wayPlain)[0], "--command-config", known,
					"--alter", "--entity-type", "users", "--entity-name", name, "--add-config", "SCRAM-SHA-512=[password="+a.password+"]")
				runTool(t, "", classACLs, "--bootstrap-server", a.addresses(waySSL)[0], "--command-config", certified,
					"--add", "--allow-principal", "User:"+name, "--producer", "--consumer", "--topic", name, "--group", name)
			})
		}
	})
	if t.Failed() {
		return
	}
	s.awaitUsers(t, client, len(accounts))

	anonymous := newKgoAt(t, strings.Join(admin.addresses(waySSL), ","), kgo.DialTLSConfig(s.trust()), kgo.RetryTimeout(time.Second))
	if err := anonymous.Ping(testContext(t)); err == nil {
		t.Error("a client without a certificate is served")
	}
	wrong := writeFile(t, "wrong.properties", s.properties(wayScram, "scram.ScramLoginModule", names[0], "wrong"))
	r := runDriver(t, "", classTopics, "--bootstrap-server", admin.addresses(wayScram)[0], "--command-config", wrong, "--list")
	if r.Status == 0 || !strings.Contains(r.Out+r.Err, "invalid credentials with SASL mechanism SCRAM-SHA-512") {
		t.Errorf("a wrong password: status %d\n%s%s", r.Status, r.Out, r.Err)
	}

	t.Run("connect", func(t *testing.T) {
		for i, c := range securedClients {
			t.Run(c.name, func(t *testing.T) {
				t.Parallel()
				if c.name == "kcat" && suite.spec.Kind == broker.Apache {
					c.ways = []string{waySSL, wayPlain} // Kafka 4 refuses the SCRAM of librdkafka before 2.6.1
				}
				attempts := c.try(t, accounts[c.name], c.ways, names[(i+1)%len(names)])
				if len(attempts) != len(c.ways) {
					t.Errorf("%d ways were tried, want %v", len(attempts), c.ways)
				}
				for i, got := range attempts {
					if got.way != c.ways[i] || got.read != c.ways[i] {
						t.Errorf("by %s it reads %q, want %s", got.way, got.read, c.ways[i])
					}
					if !regexp.MustCompile("(?i)authori[sz]").MatchString(got.refusal) {
						t.Errorf("by %s the topic of another is refused with %q", got.way, got.refusal)
					}
				}
			})
		}
	})
}

// awaitUsers waits until every node has the users and their ACLs.
func (s *secured) awaitUsers(t *testing.T, client *kgo.Client, users int) {
	t.Helper()
	ctx := testContext(t)
	wantUsers, wantResources := users, 2*users
	if dedicated() {
		wantUsers, wantResources = wantUsers+len(initialUsers), wantResources+len(initialACLs)
	}
	eventually(t, "users on all nodes", func() error {
		for _, b := range client.SeedBrokers() {
			known, err := b.Request(ctx, kmsg.NewPtrDescribeUserSCRAMCredentialsRequest())
			if err != nil {
				return err
			}
			everything := kmsg.NewPtrDescribeACLsRequest()
			everything.ResourceType, everything.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
			everything.Operation, everything.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
			rules, err := b.Request(ctx, everything)
			if err != nil {
				return err
			}
			credentials, resources := known.(*kmsg.DescribeUserSCRAMCredentialsResponse).Results, rules.(*kmsg.DescribeACLsResponse).Resources
			if len(credentials) != wantUsers || len(resources) != wantResources {
				return fmt.Errorf("%d users and rules for %d topics and groups", len(credentials), len(resources))
			}
		}
		return nil
	})
}

// tryWays is the type of securedClient.try.
type tryWays func(t *testing.T, a *account, ways []string, other string) []attempt

// eachWay builds a tryWays from a function that tries one authentication method.
func eachWay(try func(t *testing.T, a *account, way, other string) (read string, refusal error)) tryWays {
	return func(t *testing.T, a *account, ways []string, other string) []attempt {
		var done []attempt
		for _, way := range ways {
			read, refusal := try(t, a, way, other)
			done = append(done, attempt{way, read, fmt.Sprint(refusal)})
		}
		return done
	}
}

// securedProgram runs a program's secured verb, which tries all authentication methods.
func securedProgram(l launcher) tryWays {
	return func(t *testing.T, a *account, ways []string, other string) []attempt {
		args := []string{"secured", a.name, other}
		for _, way := range ways {
			args = append(args, way+"="+strings.Join(a.addresses(way), ","))
		}
		lines, _ := l.runWith(t, a.environment(), nil, args...)
		var done []attempt
		for _, line := range lines {
			if fields := strings.SplitN(line, "\t", 3); len(fields) == 3 {
				done = append(done, attempt{fields[0], fields[1], fields[2]})
			}
		}
		return done
	}
}
