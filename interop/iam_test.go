package interop

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/interop/broker"
)

const iamRegion, iamSecret = "eu-west-3", "made-up/secret+key"

// iamKeys are the credentials that an iamFront accepts. The token has characters that the signature must escape.
var iamKeys = map[string]aws.Credentials{
	"FIRST":  {AccessKeyID: "FIRST", SecretAccessKey: iamSecret},
	"SECOND": {AccessKeyID: "SECOND", SecretAccessKey: iamSecret + "2", SessionToken: iamSecret + "/to ken=="},
}

// TestIAMLogin logs in with the client file of Amazon MSK. It sets variables, so it is not parallel.
func TestIAMLogin(t *testing.T) {
	keysFile := isolateAWS(t)
	s, err := newSecured(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	front := listenIAM(t, s.file("broker.pem"))
	source := startSite(t, 1, func(spec *broker.Spec) {
		spec.Listeners = "FRONT://127.0.0.1:0"
		spec.Settings["listener.security.protocol.map"] = "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,FRONT:PLAINTEXT"
		spec.Settings["advertised.listeners"] = "PLAINTEXT://127.0.0.1:0,FRONT://" + front.Addr().String()
	})
	front.start(t, source.brokers[0].Listener("FRONT"))
	source.create(1, nil, linkPlain)

	// The bootstrap address has another host than the advertised one, and each needs its own signature.
	bootstrap := strings.Replace(front.Addr().String(), "127.0.0.1", "localhost", 1)
	file := writeFile(t, "msk.properties", "bootstrap.servers="+bootstrap+"\nssl.truststore.type=PEM\nssl.truststore.location="+
		s.file("ca.pem")+`
security.protocol=SASL_SSL
sasl.mechanism=AWS_MSK_IAM
sasl.jaas.config=software.amazon.msk.auth.iam.IAMLoginModule required;
sasl.client.callback.handler.class=software.amazon.msk.auth.iam.IAMClientCallbackHandler
`)
	useKeys := func(keys aws.Credentials) {
		text := fmt.Sprintf("[default]\naws_access_key_id=%s\naws_secret_access_key=%s\naws_session_token=%s\n",
			keys.AccessKeyID, keys.SecretAccessKey, keys.SessionToken)
		source.must(os.WriteFile(keysFile+".new", []byte(text), 0o600), os.Rename(keysFile+".new", keysFile))
	}
	run := func(succeeds bool, want, program string, args ...string) {
		t.Helper()
		out, err := exec.CommandContext(source.ctx, program, append(args, "-b", bootstrap, "--command-config", file)...).CombinedOutput()
		if (err == nil) != succeeds || !strings.Contains(string(out), want) || strings.Contains(string(out), iamSecret) {
			t.Fatalf("%s %v: %v, want %q and no secret in\n%s", filepath.Base(program), args, err, want, out)
		}
	}

	run(false, "found no credentials", suite.spec.Binary, "topic", "list")
	useKeys(aws.Credentials{AccessKeyID: "FIRST", SecretAccessKey: iamSecret + "wrong"})
	run(false, "SASL_AUTHENTICATION_FAILED", suite.spec.Binary, "topic", "list")
	for _, keys := range iamKeys {
		useKeys(keys)
		run(true, linkPlain, suite.spec.Binary, "topic", "list")
	}

	kbench := buildKbench(t)
	for _, driver := range []string{"real", "raw"} {
		before := front.produced.Load()
		run(true, "", kbench, "produce", "--driver", driver, "--temporary-topic", "--rate", "100kB/s", "--warm-up", "0s", "-d", "1s")
		if front.produced.Load() == before {
			t.Errorf("kbench has sent no records with the driver %s", driver)
		}
	}

	useKeys(iamKeys["FIRST"])
	front.sessionMillis.Store(1000)
	target := startSite(t, 1, withSettings(map[string]string{"cluster.link.config.dir": filepath.Dir(file)}))
	target.link("create", "--source-config="+filepath.Base(file), "--topics", linkPlain)
	copiesAfter := func(what string, count *atomic.Int32) {
		target.await(what, func() error {
			if count.Load() == 0 {
				return errors.New("none so far")
			}
			return nil
		})
		source.must(source.producer().ProduceSync(source.ctx, orders(linkPlain)...).FirstErr())
		target.awaitCopy(source, linkPlain)
	}
	copiesAfter("a reauthentication", &front.renewed)
	useKeys(iamKeys["SECOND"])
	copiesAfter("a change of principal", &front.changed)
	target.wantNowhere(iamSecret)
}

// isolateAWS replaces the machine's AWS settings, so that no program asks a service for credentials. It returns the name of the
// credentials file, which does not exist yet.
func isolateAWS(t *testing.T) string {
	for _, v := range os.Environ() {
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	dir := t.TempDir()
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_REGION", iamRegion)
	t.Setenv("AWS_CONFIG_FILE", filepath.Join(dir, "config"))
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", filepath.Join(dir, "credentials"))
	return filepath.Join(dir, "credentials")
}

// iamFront imitates the IAM listener of MSK. It handles the SASL requests, and forwards the others to a broker while the session
// is valid. Each access key is a principal.
type iamFront struct {
	net.Listener
	sessionMillis atomic.Int64
	produced      atomic.Int32 // Produce requests
	renewed       atomic.Int32 // reauthentications that have succeeded
	changed       atomic.Int32 // reauthentications that were refused for a change of principal
}

func listenIAM(t *testing.T, pem string) *iamFront {
	certificate, err := tls.LoadX509KeyPair(pem, pem)
	if err != nil {
		t.Fatal(err)
	}
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{certificate}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	f := &iamFront{Listener: l}
	f.sessionMillis.Store(time.Hour.Milliseconds())
	return f
}

func (f *iamFront) start(t *testing.T, backend string) {
	var running sync.WaitGroup
	t.Cleanup(func() {
		f.Close()
		running.Wait()
	})
	running.Go(func() {
		for client, err := f.Accept(); err == nil; client, err = f.Accept() {
			running.Go(func() {
				defer client.Close()
				if server, err := net.Dial("tcp", backend); err == nil {
					defer server.Close()
					defer context.AfterFunc(t.Context(), func() { client.Close() })()
					f.serve(client.(*tls.Conn), server)
				}
			})
		}
	})
}

// serve handles one request at a time, until the connection has to close.
func (f *iamFront) serve(client *tls.Conn, server net.Conn) {
	var principal string
	var expiry time.Time
	for refused := false; !refused; {
		frame, err := readSizedFrame(client)
		if err != nil {
			return
		}
		header := kbin.Reader{Src: frame[4:]}
		key, version, correlation, _ := kmsg.Key(header.Int16()), header.Int16(), header.Int32(), header.NullableString()
		if key != kmsg.SASLHandshake && key != kmsg.SASLAuthenticate {
			if key != kmsg.ApiVersions && time.Now().After(expiry) || relayFrame(frame, client, server) != nil {
				return
			}
			if key == kmsg.Produce {
				f.produced.Add(1)
			}
			continue
		}
		req, out := key.Request(), kbin.AppendInt32(make([]byte, 4), correlation)
		if req.SetVersion(version); req.IsFlexible() {
			kmsg.SkipTags(&header)
			out = append(out, 0)
		}
		if req.ReadFrom(header.Src) != nil {
			return
		}
		switch req := req.(type) {
		case *kmsg.SASLHandshakeRequest:
			resp := kmsg.SASLHandshakeResponse{Version: version, SupportedMechanisms: []string{"AWS_MSK_IAM"}}
			if refused = req.Mechanism != "AWS_MSK_IAM"; refused {
				resp.ErrorCode = kerr.UnsupportedSaslMechanism.Code
			}
			out = resp.AppendTo(out)
		case *kmsg.SASLAuthenticateRequest:
			resp := kmsg.SASLAuthenticateResponse{Version: version}
			signer, err := verifyIAM(req.SASLAuthBytes, firstOf(client.ConnectionState().ServerName, "127.0.0.1"))
			if err == nil && principal == signer {
				f.renewed.Add(1)
			} else if err == nil && principal != "" {
				f.changed.Add(1)
				err = errors.New("the principal has changed")
			}
			if refused = err != nil; refused {
				resp.ErrorCode, resp.ErrorMessage = kerr.SaslAuthenticationFailed.Code, new("Access denied: "+err.Error())
			} else {
				resp.SASLAuthBytes, resp.SessionLifetimeMillis = []byte(`{"version":"2020_10_22","request-id":"1"}`), f.sessionMillis.Load()
				principal, expiry = signer, time.Now().Add(time.Duration(resp.SessionLifetimeMillis)*time.Millisecond)
			}
			out = resp.AppendTo(out)
		}
		binary.BigEndian.PutUint32(out, uint32(len(out)-4))
		if _, err := client.Write(out); err != nil {
			return
		}
	}
}

// verifyIAM compares a login with the message that AWS's signer gives for the same keys and time, and returns the access key.
func verifyIAM(message []byte, host string) (string, error) {
	var got map[string]string
	if err := json.Unmarshal(message, &got); err != nil {
		return "", err
	}
	id, _, _ := strings.Cut(got["x-amz-credential"], "/")
	keys, known := iamKeys[id]
	at, err := time.Parse("20060102T150405Z", got["x-amz-date"])
	if !known || err != nil || time.Since(at).Abs() > 5*time.Minute {
		return "", errors.New("unknown key or wrong time")
	}
	req := &http.Request{Method: http.MethodGet, Header: http.Header{}, URL: &url.URL{
		Scheme: "https", Host: host, Path: "/", RawQuery: "Action=kafka-cluster%3AConnect&X-Amz-Expires=900",
	}}
	noBody := fmt.Sprintf("%x", sha256.Sum256(nil))
	signed, _, err := v4.NewSigner().PresignHTTP(context.Background(), keys, req, noBody, "kafka-cluster", iamRegion, at)
	if err != nil {
		return "", err
	}
	_, query, _ := strings.Cut(signed, "?")
	values, err := url.ParseQuery(query)
	want := map[string]string{"version": "2020_10_22", "host": host, "user-agent": got["user-agent"]}
	for name := range values {
		want[strings.ToLower(name)] = values.Get(name)
	}
	if err != nil || !maps.Equal(got, want) {
		return "", errors.New("AWS's signer gives another message")
	}
	return id, nil
}

// relayFrame forwards a request and its response.
func relayFrame(request []byte, client, server net.Conn) error {
	if _, err := server.Write(request); err != nil {
		return err
	}
	response, err := readSizedFrame(server)
	if err == nil {
		_, err = client.Write(response)
	}
	return err
}

// readSizedFrame returns a frame with its length prefix.
func readSizedFrame(r io.Reader) ([]byte, error) {
	frame := make([]byte, 4)
	if _, err := io.ReadFull(r, frame); err != nil {
		return nil, err
	}
	frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
	_, err := io.ReadFull(r, frame[4:])
	return frame, err
}
