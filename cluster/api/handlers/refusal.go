package handlers

import (
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// Refusal returns a response that fails the whole request. It sets code at the top level and for each
// entry of the request, like Kafka's getErrorResponse.
func Refusal(req kmsg.Request, code protocol.ErrorCode) kmsg.Response {
	resp := req.ResponseKind()
	resp.SetVersion(req.GetVersion())
	refuseAll(reflect.ValueOf(resp).Elem(), reflect.ValueOf(req).Elem(), code)
	switch req := req.(type) {
	case *kmsg.DeleteTopicsRequest: // uses another field for its topics before version 6
		for _, name := range req.TopicNames {
			t := kmsg.NewDeleteTopicsResponseTopic()
			t.Topic, t.ErrorCode = &name, int16(code)
			resp := resp.(*kmsg.DeleteTopicsResponse)
			resp.Topics = append(resp.Topics, t)
		}
	case *kmsg.AlterUserSCRAMCredentialsRequest: // has two lists but one list of results
		for _, user := range credentialUsers(req) {
			if user != nil {
				result := kmsg.NewAlterUserSCRAMCredentialsResponseResult()
				result.User, result.ErrorCode = *user, int16(code)
				resp := resp.(*kmsg.AlterUserSCRAMCredentialsResponse)
				resp.Results = append(resp.Results, result)
			}
		}
	}
	return resp
}

// refuseAll sets the error codes in a response, or in part of one, and copies the request's fields of
// the same name.
func refuseAll(resp, req reflect.Value, code protocol.ErrorCode) {
	for i := range resp.NumField() {
		f, name := resp.Field(i), resp.Type().Field(i).Name
		if name == "ErrorCode" {
			f.SetInt(int64(code))
			continue
		}
		from := req.FieldByName(name)
		for _, asked := range []string{"Creations", "Filters", "Users"} { // the response calls these lists Results
			if !from.IsValid() && name == "Results" {
				from = req.FieldByName(asked)
			}
		}
		switch {
		case name == "Offset" || name == "LowWatermark": // -1 means unknown
			f.SetInt(-1)
		case name == "Metadata" && !from.IsValid() && f.Kind() == reflect.Pointer: // empty, not null
			f.Set(reflect.New(f.Type().Elem()))
		case !from.IsValid() || name == "UnknownTags" || name == "Version":
		case name == "NumPartitions" || name == "ReplicationFactor": // keep the default: no topic was created
		case name == "Timestamp" || name == "LeaderEpoch": // keep the default: no records were read
		case from.Type() == f.Type():
			f.Set(from)
		case f.Kind() == reflect.Slice && f.Type().Elem().Kind() == reflect.Struct:
			f.Set(reflect.MakeSlice(f.Type(), from.Len(), from.Len()))
			for j := range from.Len() {
				if to, one := f.Index(j), from.Index(j); one.Kind() == reflect.Struct {
					if d, ok := to.Addr().Interface().(interface{ Default() }); ok {
						d.Default()
					}
					refuseAll(to, one, code)
				} else { // partition numbers, each of which becomes an entry with an error
					if d, ok := to.Addr().Interface().(interface{ Default() }); ok {
						d.Default()
					}
					refuseAll(to, reflect.ValueOf(struct{}{}), code)
					to.FieldByName("Partition").Set(one)
				}
			}
		}
	}
}
