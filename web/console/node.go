package console

import (
	"net/http"
	"time"
)

// nodePage is the data of node.html.
type nodePage struct {
	Stats
	Plots []*plot
}

// Certificates returns the earliest expiry date of the node's certificates, or "" if it has none.
func (p nodePage) Certificates() string {
	if p.CertificatesExpire.IsZero() {
		return ""
	}
	return p.CertificatesExpire.UTC().Format(time.DateOnly)
}

// Limits describes the saturated resources.
func (p nodePage) Limits() (words []string) {
	for _, resource := range p.Saturated {
		words = append(words, saturated(resource))
	}
	return words
}

func showNode(v *visit) (any, error) {
	v.Title, v.Tabs = "This broker", nodeTabs()
	f, _, ok := v.handler.history.current()
	if !ok {
		return nil, problem(http.StatusNotFound, "This console does not run inside a broker, so it has no broker metrics.")
	}
	return nodePage{f, v.handler.history.nodePlots()}, nil
}
