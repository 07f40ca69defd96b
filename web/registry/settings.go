package registry

import (
	"strings"

	"kserver/schema/catalog"
)

type modeBody struct {
	Mode catalog.Mode `json:"mode"`
}

type maxIDBody struct {
	MaxID int32 `json:"maxId"`
}

func getConfig(r *request, c *catalog.Catalog) (any, error) {
	return c.Config(r.subject, r.flags.defaultToGlobal)
}

func setConfig(r *request, c *catalog.Catalog) (any, []catalog.Record, error) {
	return c.SetConfig(r.subject, r.config)
}

func deleteConfig(r *request, c *catalog.Catalog) (any, []catalog.Record, error) {
	return c.DeleteConfig(r.subject)
}

func getMode(r *request, c *catalog.Catalog) (any, error) {
	mode, err := c.Mode(r.subject, r.flags.defaultToGlobal)
	return modeBody{mode}, err
}

func setMode(r *request, c *catalog.Catalog) (any, []catalog.Record, error) {
	mode, records, err := c.SetMode(r.subject, r.mode, r.flags.force)
	return modeBody{mode}, records, err
}

func deleteMode(r *request, c *catalog.Catalog) (any, []catalog.Record, error) {
	mode, records, err := c.DeleteMode(r.subject)
	return modeBody{mode}, records, err
}

func listContexts(r *request, c *catalog.Catalog) (any, error) {
	prefix := r.query.Get("contextPrefix")
	return page(r, where(r.visibleContexts(c), func(context string) bool { return strings.HasPrefix(context, prefix) })), nil
}

func deleteContext(r *request, c *catalog.Catalog) (any, []catalog.Record, error) {
	context, _ := catalog.Split(r.context)
	records, err := c.DeleteContext(context)
	return nil, records, err
}

// getMaxID and setMaxID are kserver's own. After an unclean election, they keep the ids of lost schemas from being used again.
func getMaxID(r *request, c *catalog.Catalog) (any, error) { return maxIDBody{c.MaxID(r.context)}, nil }

func setMaxID(r *request, c *catalog.Catalog) (any, []catalog.Record, error) {
	records, err := c.ReserveIDs(r.context, r.maxID)
	return maxIDBody{max(r.maxID, c.MaxID(r.context))}, records, err
}

func root(*request) any { return struct{}{} }

func clusterID(r *request) any {
	clusters := map[string]string{"schema-registry-cluster": "schema-registry"}
	if r.ClusterID != nil {
		clusters["kafka-cluster"] = r.ClusterID()
	}
	return map[string]any{"id": "", "scope": map[string]any{"path": []string{}, "clusters": clusters}}
}

func serverVersion(r *request) any { return map[string]string{"version": r.Version, "commitId": ""} }
