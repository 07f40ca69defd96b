//go:build e2e

package console

import (
	"net/http"
	"net/url"
	"testing"
)

func TestPermissionsForTheWholeCluster(t *testing.T) {
	b := open(t, "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"allow.everyone.if.no.acl.found", "true")
	grant := url.Values{"user": {"ann"}, "kind": {"cluster"}, "operation": {"alter"}}
	shows(t, b.post(http.StatusOK, "/rule/add", grant), "amounts to the whole cluster: User:ann can then")
	b.kserver("acl add --user ANONYMOUS --cluster describe")
	shows(t, b.post(http.StatusUnprocessableEntity, "/rule/add", grant), "ask an administrator to make this change for you")
}
