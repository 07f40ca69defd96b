package console

import (
	"net/http"
	"time"
)

// nodePage is what the page of this broker shows.
type nodePage struct {
	Figures
	Plots []*plot
}

// Certificates is when the first certificate ends, "" without any.
func (p nodePage) Certificates() string {
	if p.CertificatesExpire.IsZero() {
		return ""
	}
	return p.CertificatesExpire.UTC().Format(time.DateOnly)
}

// Limits are the resources that clients wait for, in words.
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
		return nil, problem(http.StatusNotFound, "This console runs beside the cluster, not within a broker.")
	}
	return nodePage{f, v.handler.history.nodePlots()}, nil
}
