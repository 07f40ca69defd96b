package metrics

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"strings"

	"kserver/protocol/operations"
)

// LivePath succeeds while the process runs, ReadyPath while the broker serves clients, and InSyncPath
// while its replicas are also in sync. The responses follow the format of the Kubernetes health endpoints.
const (
	LivePath   = "/livez"
	ReadyPath  = "/readyz"
	InSyncPath = "/readyz/in-sync"
)

// Checks are the sources of the health checks. The functions may be called concurrently, also while the
// node starts or stops.
type Checks struct {
	NodeID int32
	// Ready and InSync return the conditions of ReadyPath and InSyncPath. They must not block.
	Ready, InSync func() []Condition
	// Status returns the status of the cluster.
	Status func(context.Context) (*operations.Status, error)
	// Revoked returns an error if a client's certificate was revoked after its handshake. Only addresses with TLS need it.
	Revoked func(*tls.ConnectionState) error
}

// Condition is a requirement that must hold for a broker to be ready.
type Condition struct {
	Name string
	// Problem says why the condition does not hold, "" when it does.
	Problem string
}

// live responds without inspecting the broker, so that neither load nor a disk can make it fail.
func live(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	fmt.Fprintln(w, "ok")
}

// ready responds with 200 if all conditions hold, and otherwise with 503 and the list of
// conditions. With ?verbose, every response has the list.
func ready(conditions func() []Condition) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		w.Header().Set("Cache-Control", "no-store")
		var list strings.Builder
		result := "passed"
		for _, c := range conditions() {
			if c.Problem == "" {
				fmt.Fprintf(&list, "[+]%s ok\n", c.Name)
				continue
			}
			fmt.Fprintf(&list, "[-]%s failed: %s\n", c.Name, c.Problem)
			result = "failed"
		}
		switch {
		case result == "failed":
			w.WriteHeader(http.StatusServiceUnavailable)
		case !r.URL.Query().Has("verbose"):
			fmt.Fprintln(w, "ok")
			return
		}
		fmt.Fprintf(w, "%sreadyz check %s\n", list.String(), result)
	}
}
