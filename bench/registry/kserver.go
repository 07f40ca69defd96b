package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"kserver/bench/internal/launch"
	"kserver/internal/testport"
)

func (o *options) measureKserver(ctx context.Context) (r *result, err error) {
	port := o.Port + 1
	if o.Port == 0 {
		if port, err = testport.Port(); err != nil {
			return nil, err
		}
	}
	url := fmt.Sprintf("http://127.0.0.1:%d", port)
	broker := o.Options
	broker.Command = launch.DefaultCommand + " --override schema.registry.listeners=" + url
	err = broker.InPlace(name, func(place *launch.Place) error {
		r, err = o.measure(ctx, server{"kserver", place, url, func(ctx context.Context, client *http.Client) ([]int, error) {
			return o.register(ctx, client, url)
		}})
		return err
	})
	return r, err
}

// register registers every version as a serializer would, with the compatibility check.
func (o *options) register(ctx context.Context, client *http.Client, url string) ([]int, error) {
	ids := make([]int, o.versions)
	return ids, o.forEach(ctx, o.versions/versionsPerSubject, func(ctx context.Context, subject int) error {
		for i := range versionsPerSubject {
			v := version(subject*versionsPerSubject + i)
			body, err := json.Marshal(map[string]string{"schema": v.text()})
			if err != nil {
				return err
			}
			body, err = send(ctx, client, http.MethodPost, url+"/subjects/"+v.subject()+"/versions", "application/json", body)
			if err != nil {
				return err
			}
			var registered struct{ ID int }
			if err := json.Unmarshal(body, &registered); err != nil {
				return err
			}
			ids[v] = registered.ID
		}
		return nil
	})
}
