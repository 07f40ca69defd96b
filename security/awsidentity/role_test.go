package awsidentity

import (
	"encoding/pem"
	"net/http"
	"net/http/httptest"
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
	c := ReadProfile("").Assume(Role{ARN: "r"})
	expect(t, c, "error: unknown authority")
	write(t, "ca", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	expect(t, c, "AssumeRole as kserver")
}
