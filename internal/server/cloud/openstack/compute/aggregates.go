package compute

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
	"github.com/novaplan/novaplan/spec"
)

func addAggregateRoutes(s *rest.Service) {
	const path = " /v2.1/os-aggregates"
	s.Handle("GET"+path, forAdmins(func(r *rest.Request) error {
		show := func(a cloud.Item[spec.Aggregate]) rest.Object { return aggregateObject(r, a) }
		return r.OK(rest.Object{"aggregates": rest.Map(r.View.Aggregates(), show)})
	}))
	s.Handle("POST"+path, forAdmins(createAggregate))
	s.Handle("GET"+path+"/{id}", withAggregate(showAggregate))
	s.Handle("PUT"+path+"/{id}", withAggregate(updateAggregate))
	s.Handle("POST"+path+"/{id}/action", withAggregate(actOnAggregate))
	s.Handle("DELETE"+path+"/{id}", withAggregate(func(r *rest.Request, number int) error {
		if err := r.View.DeleteAggregate(r.Context(), number); err != nil {
			return err
		}
		return r.OK(nil)
	}))
	s.Lacks("Images are copied ahead by a precache block in the image's folder.", "/v2.1/os-aggregates/{id}/images")
}

func withAggregate(h func(r *rest.Request, number int) error) rest.Handler {
	return forAdmins(func(r *rest.Request) error {
		number, err := strconv.Atoi(r.PathValue("id"))
		if err != nil {
			return cloud.Errorf(cloud.Invalid, "Invalid input received: id must be an integer")
		}
		return h(r, number)
	})
}

func aggregateObject(r *rest.Request, a cloud.Item[spec.Aggregate]) rest.Object {
	hosts := []string{}
	for _, address := range a.Block.Hosts {
		if h := r.View.State.Desired.Index.Hosts[address]; h != nil {
			hosts = append(hosts, h.Name)
		}
	}
	o := rest.Object{
		"id": cloud.Number(a.ID), "name": a.Name, "hosts": hosts, "metadata": textObject(a.Block.Metadata),
		"availability_zone": rest.OrNull(a.Block.Metadata[cloud.ZoneKey]), "deleted": false, "deleted_at": nil,
		"created_at": rest.MicroTime(a.Created), "updated_at": nil,
	}
	if a.Updated.After(a.Created) {
		o["updated_at"] = rest.MicroTime(a.Updated)
	}
	addSince(r, o, 41, "uuid", a.ID)
	return o
}

func showAggregate(r *rest.Request, number int) error {
	a, err := r.View.Aggregate(number)
	if err != nil {
		return err
	}
	return r.OK(rest.Object{"aggregate": aggregateObject(r, a)})
}

// aggregateRequest is the body that makes or updates an aggregate.
type aggregateRequest struct {
	Aggregate struct {
		Name *string       `json:"name"`
		Zone rest.Optional `json:"availability_zone"`
	}
}

func (in *aggregateRequest) edit(d *cloud.AggregateDraft) error {
	if name := in.Aggregate.Name; name != nil {
		d.Name = *name
	}
	switch zone := in.Aggregate.Zone.Value; {
	case zone == nil:
	case *zone == "":
		delete(d.Metadata, cloud.ZoneKey)
	case strings.Contains(*zone, ":"): // It would be taken for ZONE:HOST.
		return invalidField(cloud.ZoneKey, "it has no colon")
	default:
		d.Metadata[cloud.ZoneKey] = *zone
	}
	return nil
}

func createAggregate(r *rest.Request) error {
	var body aggregateRequest
	d := cloud.AggregateDraft{Metadata: map[string]string{}}
	if err := cmp.Or(r.Decode(&body), body.edit(&d)); err != nil {
		return err
	}
	number, err := r.View.CreateAggregate(r.Context(), d)
	if err != nil {
		return err
	}
	a, err := r.View.Aggregate(number)
	if err != nil {
		return err
	}
	o := aggregateObject(r, a)
	delete(o, "hosts") // Nova leaves both out here.
	delete(o, "metadata")
	return r.OK(rest.Object{"aggregate": o})
}

func updateAggregate(r *rest.Request, number int) error {
	var body aggregateRequest
	if err := r.Decode(&body); err != nil {
		return err
	}
	if body.Aggregate.Name == nil && body.Aggregate.Zone.Value == nil {
		return invalidField("aggregate", "it has a name or an availability_zone")
	}
	if err := r.View.EditAggregate(r.Context(), number, body.edit); err != nil {
		return err
	}
	return showAggregate(r, number)
}

// aggregateAction is the body of an action. One field is set.
type aggregateAction struct {
	Add      *struct{ Host string }                 `json:"add_host"`
	Remove   *struct{ Host string }                 `json:"remove_host"`
	Metadata *struct{ Metadata map[string]*string } `json:"set_metadata"`
}

func actOnAggregate(r *rest.Request, number int) error {
	var body aggregateAction
	if err := r.Decode(&body); err != nil {
		return err
	}
	err := r.View.EditAggregate(r.Context(), number, func(d *cloud.AggregateDraft) error {
		switch {
		case body.Metadata == nil && (body.Add == nil) != (body.Remove == nil):
			return changeMembers(r, d, cmp.Or(body.Add, body.Remove).Host, body.Add != nil)
		case body.Metadata == nil || body.Add != nil || body.Remove != nil:
			return cloud.Errorf(cloud.Invalid, "The action is one of add_host, remove_host and set_metadata.")
		case body.Metadata.Metadata == nil:
			return rest.Required("metadata")
		}
		for key, value := range body.Metadata.Metadata {
			if delete(d.Metadata, key); value != nil {
				d.Metadata[key] = *value
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return showAggregate(r, number)
}

func changeMembers(r *rest.Request, d *cloud.AggregateDraft, name string, add bool) error {
	if name == "" {
		return rest.Required("host")
	}
	h, err := r.View.HostNamed(name)
	switch at := slices.Index(d.Hosts, h); {
	case err != nil:
		return err
	case add && at >= 0:
		return cloud.Errorf(cloud.Conflict, "Aggregate %s already has host %s.", r.PathValue("id"), name)
	case add:
		d.Hosts = append(d.Hosts, h)
	case at < 0:
		return cloud.Errorf(cloud.NotFound, "Aggregate %s has no host %s.", r.PathValue("id"), name)
	default:
		d.Hosts = slices.Delete(d.Hosts, at, at+1)
	}
	return nil
}
