package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
	"kserver/cluster/metadata"
	"kserver/protocol/operations"
)

// aclsPerRequest keeps a request far below the size of a metadata batch.
const aclsPerRequest = 500

// restoreSettings restores the metadata other than topics. configured lists the users whose passwords are in the
// configuration of a node.
func (r *Restorer) restoreSettings(ctx context.Context, image *metadata.MetadataImage, configured []string, report *Report) error {
	if err := r.restoreACLs(ctx, image); err != nil {
		return err
	}
	if err := r.restoreUsers(ctx, image, configured, report); err != nil {
		return err
	}
	for entity, quotas := range image.QuotaEntities() {
		if err := report.tolerate(r.restoreQuotas(ctx, entity, quotas)); err != nil {
			return err
		}
	}
	for _, kind := range []metadata.ResourceType{metadata.ResourceBroker, metadata.ResourceGroup, metadata.ResourceClientMetrics} {
		for _, name := range image.ConfigResources(kind) {
			resource := metadata.ConfigResource{Type: kind, Name: name}
			if err := r.restoreConfigs(ctx, resource, image.Configs(resource), report); err != nil {
				return err
			}
		}
	}
	return nil
}

// restoreUsers leaves out the configured users: a stored password would replace the one with which the nodes, and
// this command, log in.
func (r *Restorer) restoreUsers(ctx context.Context, image *metadata.MetadataImage, configured []string, report *Report) error {
	users := map[string][]operations.RestoredUser{}
	for _, c := range image.ScramCredentials() {
		users[c.User] = append(users[c.User], operations.RestoredUser{
			Name: c.User, Mechanism: c.Mechanism, Iterations: c.Iterations, Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey,
		})
	}
	for _, name := range slices.Sorted(maps.Keys(users)) {
		if slices.Contains(configured, name) {
			report.warnf("user %s: it is in the configuration of the nodes, and keeps its current password", name)
			continue
		}
		result, err := r.send(ctx, "user "+name, operations.Restore{Credentials: users[name]})
		if err != nil {
			return err
		}
		for _, change := range result.Changes {
			report.warnf("user %s: %s", name, change)
		}
	}
	return nil
}

// tolerate turns the refusal of a stored value into a warning, and returns all other errors.
func (r *Report) tolerate(err error) error {
	if errors.Is(err, kerr.InvalidConfig) || errors.Is(err, kerr.InvalidRequest) {
		r.warnf("left out: %v", err)
		return nil
	}
	return err
}

func (r *Restorer) request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return ask(ctx, r, func(ctx context.Context) (kmsg.Response, error) { return r.Client.Request(ctx, req) })
}

func responseError(subject string, code int16, message *string) error {
	if message == nil {
		message = new("")
	}
	return client.ResponseError(subject, kerr.ErrorForCode(code), *message)
}

// checkAuthorizer refuses a cluster that would serve the records without their ACLs.
func (r *Restorer) checkAuthorizer(ctx context.Context) error {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType, req.ResourcePatternType = kmsg.ACLResourceTypeCluster, kmsg.ACLResourcePatternTypeAny
	req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	response, err := r.request(ctx, req)
	if err != nil {
		return err
	}
	resp := response.(*kmsg.DescribeACLsResponse)
	if resp.ErrorCode == kerr.SecurityDisabled.Code {
		return errors.New("the backup has ACLs, but this cluster would not enforce them: set authorizer.class.name")
	}
	return responseError("ACLs", resp.ErrorCode, resp.ErrorMessage)
}

func (r *Restorer) restoreACLs(ctx context.Context, image *metadata.MetadataImage) error {
	var all []kmsg.CreateACLsRequestCreation
	for _, b := range image.ACLs().All() {
		all = append(all, kmsg.CreateACLsRequestCreation{
			ResourceType: kmsg.ACLResourceType(b.Resource), ResourceName: b.Name, ResourcePatternType: kmsg.ACLResourcePatternType(b.Pattern),
			Principal: b.Principal, Host: b.Host, Operation: kmsg.ACLOperation(b.Operation), PermissionType: kmsg.ACLPermissionType(b.Permission),
		})
	}
	for creations := range slices.Chunk(all, aclsPerRequest) {
		resp, err := r.request(ctx, &kmsg.CreateACLsRequest{Creations: creations})
		if err != nil {
			return err
		}
		for _, result := range resp.(*kmsg.CreateACLsResponse).Results {
			if err := responseError("ACLs", result.ErrorCode, result.ErrorMessage); err != nil { // a missing ACL may be one that denies
				return err
			}
		}
	}
	return nil
}

func (r *Restorer) restoreQuotas(ctx context.Context, entity metadata.QuotaEntity, quotas map[string]float64) error {
	var entry kmsg.AlterClientQuotasRequestEntry
	for _, part := range entity.Parts() {
		entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: part.Type, Name: part.Name})
	}
	for _, key := range metadata.QuotaKeys(quotas) {
		entry.Ops = append(entry.Ops, kmsg.AlterClientQuotasRequestEntryOp{Key: key, Value: quotas[key]})
	}
	resp, err := r.request(ctx, &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{entry}})
	if err != nil {
		return err
	}
	for _, result := range resp.(*kmsg.AlterClientQuotasResponse).Entries {
		err = errors.Join(err, responseError("the quotas of "+entity.String(), result.ErrorCode, result.ErrorMessage))
	}
	return err
}

// restoreConfigs sets the settings of a resource together, or, if that is refused, those that are valid alone.
func (r *Restorer) restoreConfigs(ctx context.Context, resource metadata.ConfigResource, values map[string]string, report *Report) error {
	set := func(keys ...string) error {
		change := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceType(resource.Type), ResourceName: resource.Name}
		for _, key := range keys {
			change.Configs = append(change.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: new(values[key])})
		}
		resp, err := r.request(ctx, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{change}})
		if err != nil {
			return err
		}
		for _, result := range resp.(*kmsg.IncrementalAlterConfigsResponse).Resources {
			subject := fmt.Sprintf("the setting %s of %s %q", keys[0], change.ResourceType, resource.Name)
			err = errors.Join(err, responseError(subject, result.ErrorCode, result.ErrorMessage))
		}
		return err
	}
	keys := slices.Sorted(maps.Keys(values))
	if set(keys...) == nil {
		return nil
	}
	for _, key := range keys {
		if err := report.tolerate(set(key)); err != nil {
			return err
		}
	}
	return nil
}
