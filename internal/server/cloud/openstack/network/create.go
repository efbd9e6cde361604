package network

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

// maxBulk is the most elements that one request makes.
const maxBulk = 100

// decodeOne reads a body that has one element of a collection.
func decodeOne[T any](r *rest.Request, c resource) (*T, error) {
	var body map[string]*T
	if err := r.Decode(&body); err != nil || len(body) != 1 || body[c.name] == nil {
		return nil, cmp.Or(err, rest.Required(c.name))
	}
	return body[c.name], nil
}

// decodeBulk reads a body that has one element of a collection, or a list of them.
func decodeBulk[T any](r *rest.Request, c resource) (all []*T, isList bool, err error) {
	var body map[string]json.RawMessage
	if err := r.Decode(&body); err != nil {
		return nil, false, err
	}
	list, isList := body[c.name+"s"]
	if !isList {
		list = json.RawMessage("[" + string(body[c.name]) + "]")
	}
	if err := rest.Unmarshal(list, &all); err != nil || len(body) != 1 || len(all) == 0 || slices.Contains(all, nil) {
		return nil, false, cmp.Or(err, rest.Required(c.name))
	}
	if len(all) > maxBulk {
		return nil, false, cloud.Errorf(cloud.Invalid, "One request makes %d %ss at most.", maxBulk, c.name)
	}
	return all, isList, nil
}

// create returns the handler that makes one element of a collection, or a list of them in one project.
func create[Body interface{ enter(*rest.Request) error }, T any](
	c resource, parse func(*Body, *cloud.View) (T, error),
	commit func(*cloud.View, context.Context, []T) (ids []string, err error),
) rest.Handler {
	return func(r *rest.Request) error {
		bodies, isList, err := decodeBulk[Body](r, c)
		if err != nil {
			return err
		}
		parsed, own := make([]T, len(bodies)), r.View.Tenant
		for i, body := range bodies {
			previous := r.View.Tenant
			r.View.Tenant = own
			if err := (*body).enter(r); err != nil {
				return err
			} else if i > 0 && r.View.Tenant != previous {
				return cloud.Errorf(cloud.Invalid, "The %ss of one request must be of one project.", c.name)
			}
			parsed[i], err = parse(body, r.View)
			if err != nil {
				return err
			}
		}
		ids, err := commit(r.View, r.Context(), parsed)
		if err != nil {
			return asNeutron(err)
		} else if !isList {
			return c.reply(r, http.StatusCreated, ids[0])
		}
		made, err := c.find(r, ids...)
		if err != nil {
			return err
		}
		return r.Reply(http.StatusCreated, rest.Object{c.name + "s": made})
	}
}
