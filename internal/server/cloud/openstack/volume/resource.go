package volume

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
	"github.com/novaplan/novaplan/spec"
)

// resource is what volumes and snapshots have in common: lists, labels and metadata.
type resource[T any] struct {
	name     string
	own, all func(*cloud.View) []T
	find     func(*cloud.View, string) (T, error)
	update   func(*cloud.View, context.Context, string, func(T, *state.Put) error) error
	address  func(T) spec.Address
	object   func(T) *state.Object // returns nil unless a client has made it
	show     func(*rest.Request, T) rest.Object
	fields   map[string]func(T) string // the keys for filtering and sorting lists
}

// addRoutes adds the routes that are alike. brief shows an item of the plain list.
func (k resource[T]) addRoutes(s *rest.Service, brief func(*rest.Request, T) rest.Object) {
	path := " /v3/" + k.name + "s"
	s.Handle("GET"+path, k.list(brief))
	s.Handle("GET"+path+"/detail", k.list(k.show))
	s.Handle("GET"+path+"/{id}", k.reply)
	s.Handle("PUT"+path+"/{id}", k.relabel)
	k.addMetadataRoutes(s, path+"/{id}/metadata")
}

func (k resource[T]) reply(r *rest.Request) error {
	one, err := k.find(r.View, r.PathValue("id"))
	if err != nil {
		return err
	}
	o := k.show(r, one)
	if r.Method == http.MethodPut {
		o = withoutExtensions(o)
	}
	return r.OK(rest.Object{k.name: o})
}

// withoutExtensions removes the fields that Cinder adds only when an object is shown or listed in detail.
func withoutExtensions(o rest.Object) rest.Object {
	maps.DeleteFunc(o, func(key string, _ any) bool {
		return strings.Contains(key, ":") || key == "volume_image_metadata"
	})
	return o
}

func (k resource[T]) relabel(r *rest.Request) error {
	var body map[string]*labels
	if err := r.Decode(&body); err != nil || body[k.name] == nil || len(body) > 1 {
		return cmp.Or(err, rest.Required(k.name))
	}
	if err := k.update(r.View, r.Context(), r.PathValue("id"), func(_ T, p *state.Put) error {
		return body[k.name].applyTo(p)
	}); err != nil {
		return asCinder(err)
	}
	return k.reply(r)
}

func (k resource[T]) list(show func(*rest.Request, T) rest.Object) rest.Handler {
	return func(r *rest.Request) error {
		all, query := k.own(r.View), r.URL.Query()
		if r.Flag("all_tenants") {
			all = k.all(r.View)
		}
		for key := range query {
			keep, err := k.filterOf(r.View, key, query.Get(key))
			if err != nil {
				return err
			}
			all = slices.DeleteFunc(all, func(one T) bool { return !keep(one) })
		}
		order := query.Get("sort")
		if key := query.Get("sort_key"); key != "" {
			order = key + ":" + query.Get("sort_dir")
		}
		if err := k.sort(all, order); err != nil {
			return err
		}
		if marker := query.Get("marker"); marker != "" {
			if _, err := k.find(r.View, marker); err != nil {
				return err
			}
		}
		all, err := fromOffset(r, all)
		if err != nil {
			return err
		}
		r.ZeroIsLimit = true
		return rest.List(r, k.name+"s", all, k.fields["id"], func(one T) rest.Object { return show(r, one) })
	}
}

// fromOffset drops as many items as the request's offset says. The marker of a later page has counted them already.
func fromOffset[T any](r *rest.Request, all []T) ([]T, error) {
	offset, err := strconv.Atoi(cmp.Or(r.URL.Query().Get("offset"), "0"))
	switch {
	case err != nil || offset < 0:
		return nil, cloud.Errorf(cloud.Invalid, "Invalid input received: offset must be an integer >= 0.")
	case r.URL.Query().Has("marker"):
		return all, nil
	}
	return all[min(offset, len(all)):], nil
}

func (k resource[T]) filterOf(v *cloud.View, key, value string) (func(T) bool, error) {
	switch key {
	case "all_tenants", "limit", "marker", "offset", "sort", "sort_key", "sort_dir":
		return func(T) bool { return true }, nil
	case "project_id":
		return func(one T) bool { return v.ProjectID(k.address(one).Tenant()) == value }, nil
	case "user_id":
		return func(one T) bool { return userOf(k.object(one)) == value }, nil
	case "name~":
		return func(one T) bool { return strings.Contains(k.fields["name"](one), value) }, nil
	case "metadata":
		return k.metadataFilter(value)
	case "bootable":
		value = strings.ToLower(value)
	}
	if field := k.fields[key]; field != nil {
		return func(one T) bool { return field(one) == value }, nil
	}
	return nil, cloud.Errorf(cloud.Invalid, "Invalid filters %.60q are found in query options.", key)
}

// metadataFilter reads pairs in JSON, or with single quotes as Python and gophercloud write them.
func (k resource[T]) metadataFilter(text string) (func(T) bool, error) {
	var pairs map[string]string
	if json.Unmarshal([]byte(text), &pairs) != nil &&
		json.Unmarshal([]byte(strings.ReplaceAll(text, "'", `"`)), &pairs) != nil {
		return nil, cloud.Errorf(cloud.Invalid, "Invalid input: the filter metadata is a map of strings.")
	}
	return func(one T) bool {
		has := metadataOf(k.object(one))
		for key, want := range pairs {
			if value, ok := has[key]; !ok || value != want {
				return false
			}
		}
		return true
	}, nil
}

// sort sorts by a list such as "size:asc,name". As in Cinder, the default direction is descending.
func (k resource[T]) sort(all []T, order string) error {
	for _, term := range slices.Backward(strings.FieldsFunc(order, func(r rune) bool { return r == ',' })) {
		key, direction, _ := strings.Cut(term, ":")
		field, sign := k.fields[key], map[string]int{"asc": 1, "desc": -1, "": -1}[direction]
		if field == nil || sign == 0 {
			return cloud.Errorf(cloud.Invalid, "Invalid sort key or direction: %.60q.", term)
		}
		slices.SortStableFunc(all, func(a, b T) int {
			if key == "size" && len(field(a)) != len(field(b)) {
				return sign * cmp.Compare(len(field(a)), len(field(b)))
			}
			return sign * strings.Compare(field(a), field(b))
		})
	}
	return nil
}
