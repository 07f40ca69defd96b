package awsidentity

import (
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestEndpointOfSTS(t *testing.T) {
	for region, host := range map[string]string{
		"": "sts.amazonaws.com", "aws-global": "sts.amazonaws.com",
		"eu-west-3": "sts.eu-west-3.amazonaws.com", "cn-north-1": "sts.cn-north-1.amazonaws.com.cn",
	} {
		isolate(t, "[default]\n"+profileKeys, "AWS_ENDPOINT_URL_STS", "", "AWS_REGION", "us-west-1")
		expect(t, ReadProfile("").Assume(Role{ARN: "r", STSRegion: region}), "error: not sent to "+host+".)")
		isolate(t, "", "AWS_ENDPOINT_URL_STS", "", "AWS_REGION", region, "AWS_WEB_IDENTITY_TOKEN_FILE", "$HOME/token", "AWS_ROLE_ARN", "r")
		expect(t, ReadProfile("").Credentials(true), "error: not sent to "+host+".)")
	}
}

func TestBundleVerifiesSTS(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(services))
	defer server.Close()
	isolate(t, "", "AWS_ENDPOINT_URL_STS", server.URL, "AWS_CA_BUNDLE", "$HOME/ca",
		"AWS_WEB_IDENTITY_TOKEN_FILE", "$HOME/token", "AWS_ROLE_ARN", "r")
	write(t, "ca", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	expect(t, ReadProfile("").Assume(Role{ARN: "r"}), "AssumeRole as kserver")
	t.Setenv("AWS_CA_BUNDLE", "")
	expect(t, ReadProfile("").Assume(Role{ARN: "r"}), "error: unknown authority")
}

func TestSigningRegionOfOwnEndpoint(t *testing.T) {
	for region, want := range map[string]string{"": "us-east-1", "aws-global": "us-east-1", "eu-west-3": "eu-west-3"} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if signature := r.Header.Get("Authorization"); !strings.Contains(signature, "/"+want+"/sts/") {
				t.Errorf("region %q: %s", region, signature)
			}
			services(w, r)
		}))
		defer server.Close()
		isolate(t, "[default]\nrole_arn=r\nsource_profile=p\n[profile p]\n"+profileKeys,
			"AWS_ENDPOINT_URL_STS", server.URL, "AWS_REGION", region)
		expect(t, ReadProfile("").Assume(Role{ARN: "second", STSRegion: region}), "AssumeRole as kserver")
	}
}
