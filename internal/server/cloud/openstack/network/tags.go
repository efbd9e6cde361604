package network

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

// labelFields are the labels in the body of any resource.
type labelFields struct {
	Name        *string `json:"name"`
	Description *string `json:"description"`
}

func (f labelFields) labels() cloud.LabelEdit {
	return cloud.LabelEdit{Name: f.Name, Description: f.Description}
}

// tagged is a collection whose elements have tags.
type tagged struct {
	resource
	relabel relabeler
}

type relabeler func(v *cloud.View, ctx context.Context, id string, e cloud.LabelEdit) error

func addTagRoutes(s *rest.Service, of resource, relabel relabeler) {
	c, path := tagged{of, relabel}, of.path()+"/{id}/tags"
	s.Handle("GET "+path, c.listTags)
	s.Handle("PUT "+path, func(r *rest.Request) error {
		var body struct {
			Tags []string `json:"tags"`
		}
		if err := r.Decode(&body); err != nil || body.Tags == nil {
			return cmp.Or(err, rest.Required("tags"))
		}
		if err := c.edit(r, func([]string) []string { return body.Tags }); err != nil {
			return err
		}
		return c.listTags(r)
	})
	s.Handle("DELETE "+path, func(r *rest.Request) error {
		return deleted(r, c.edit(r, func([]string) []string { return nil }))
	})
	s.Handle("GET "+path+"/{tag}", func(r *rest.Request) error { return deleted(r, c.requireTag(r)) })
	s.Handle("PUT "+path+"/{tag}", func(r *rest.Request) error {
		if err := c.edit(r, func(tags []string) []string { return append(tags, r.PathValue("tag")) }); err != nil {
			return err
		}
		return r.Reply(http.StatusCreated, nil)
	})
	s.Handle("DELETE "+path+"/{tag}", func(r *rest.Request) error {
		if err := c.requireTag(r); err != nil {
			return err
		}
		return deleted(r, c.edit(r, func(tags []string) []string {
			return slices.DeleteFunc(tags, func(tag string) bool { return tag == r.PathValue("tag") })
		}))
	})
}

func (c tagged) edit(r *rest.Request, tags func([]string) []string) error {
	return c.relabel(r.View, r.Context(), r.PathValue("id"), cloud.LabelEdit{Tags: tags})
}

func (c tagged) listTags(r *rest.Request) error {
	found, err := c.find(r, r.PathValue("id"))
	if err != nil {
		return err
	}
	return r.OK(rest.Object{"tags": found[0]["tags"]})
}

func (c tagged) requireTag(r *rest.Request) error {
	found, err := c.find(r, r.PathValue("id"))
	if err == nil && !matches(found[0]["tags"], []string{r.PathValue("tag")}) {
		return cloud.Missing("Tag", r.PathValue("tag"))
	}
	return err
}

// matchesTags applies one of the filters tags, tags-any, not-tags and not-tags-any.
func matchesTags(o rest.Object, key string, values []string) bool {
	wanted := strings.Split(strings.Join(values, ","), ",")
	holds := matches(o["tags"], wanted)
	if !strings.HasSuffix(key, "-any") {
		holds = !slices.ContainsFunc(wanted, func(tag string) bool { return !matches(o["tags"], []string{tag}) })
	}
	return holds != strings.HasPrefix(key, "not-")
}
