package gate

import (
	"errors"
	"fmt"
	"net/http"

	"kserver/cluster/configs"
	"kserver/security/acl"
	"kserver/web"
)

// Admit implements metrics.Guard. Describe on the cluster shows the same names over Kafka's protocol.
func (g *Gate) Admit(r *http.Request) (status int, refusal error) {
	const orOpen = "To let everyone read the metrics, add " + configs.AnonymousMetrics + "=true to the node's settings"
	caller, err := g.Login(r.Context(), r)
	switch {
	case errors.Is(err, web.ErrBusy):
		return http.StatusServiceUnavailable, err
	case err != nil:
		return http.StatusUnauthorized, fmt.Errorf("%w. %s", err, orOpen)
	case !g.Authorize(caller, r.URL.Path, acl.Describe, acl.Cluster, acl.ClusterName):
		return http.StatusForbidden, fmt.Errorf("%s needs the ACL operation Describe on the cluster. %s", caller.Principal, orOpen)
	}
	return http.StatusOK, nil
}
