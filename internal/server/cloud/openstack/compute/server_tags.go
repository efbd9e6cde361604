package compute

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

// Nova's limits on tags.
const (
	maxTags      = 50
	maxTagLength = 60
)

func addTagRoutes(s *rest.Service) {
	const path = " /v2.1/servers/{id}/tags"
	for pattern, h := range map[string]serverHandler{
		"GET" + path: func(r *rest.Request, s *cloud.Server) error {
			return r.OK(rest.Object{"tags": tagsOf(s)})
		},
		"PUT" + path:            replaceTags,
		"DELETE" + path:         deleteTags,
		"GET" + path + "/{tag}": checkTag, "PUT" + path + "/{tag}": addTag, "DELETE" + path + "/{tag}": deleteTags,
	} {
		s.Handle(pattern, since(26, withServer(h)))
	}
}

func tagsOf(s *cloud.Server) []string {
	if text := s.Attribute(attrTags); text != "" {
		return strings.Split(text, ",")
	}
	return []string{}
}

func joinTags(tags []string) string {
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(tags))), ",")
}

func checkTags(tags []string) error {
	if len(tags) > maxTags || slices.ContainsFunc(tags, func(tag string) bool {
		return tag == "" || utf8.RuneCountInString(tag) > maxTagLength || strings.ContainsAny(tag, ",/")
	}) {
		return invalidField("tags", "a server has 50 at most, each of 1 to 60 characters without a comma or a slash")
	}
	return nil
}

// editTags commits the tags that edit makes of a server's.
func editTags(r *rest.Request, s *cloud.Server, edit func([]string) []string) error {
	return r.View.Update(r.Context(), s.ID, "", func(s *cloud.Server, p *state.Put) error {
		tags := edit(tagsOf(s))
		cloud.SetAttribute(p, attrTags, joinTags(tags))
		return checkTags(tags)
	})
}

func replaceTags(r *rest.Request, s *cloud.Server) error {
	var body struct {
		Tags []string `json:"tags"`
	}
	if err := r.Decode(&body); err != nil || body.Tags == nil {
		return cmp.Or(err, rest.Required("tags"))
	}
	slices.Sort(body.Tags)
	if err := editTags(r, s, func([]string) []string { return body.Tags }); err != nil {
		return err
	}
	return r.OK(rest.Object{"tags": slices.Compact(body.Tags)})
}

func missingTag(r *rest.Request, s *cloud.Server) error {
	if tag := r.PathValue("tag"); tag != "" && !slices.Contains(tagsOf(s), tag) {
		return cloud.Errorf(cloud.NotFound, "Server %s has no tag '%s'", s.ID, tag)
	}
	return nil
}

func checkTag(r *rest.Request, s *cloud.Server) error {
	if err := missingTag(r, s); err != nil {
		return err
	}
	return r.Reply(http.StatusNoContent, nil)
}

func addTag(r *rest.Request, s *cloud.Server) error {
	if missingTag(r, s) == nil {
		return r.Reply(http.StatusNoContent, nil)
	}
	if err := editTags(r, s, func(tags []string) []string { return append(tags, r.PathValue("tag")) }); err != nil {
		return err
	}
	r.W.Header().Set("Location", r.Exchange.BaseURL()+r.URL.EscapedPath())
	return r.Reply(http.StatusCreated, nil)
}

// deleteTags deletes the tag that the path names, or else all.
func deleteTags(r *rest.Request, s *cloud.Server) error {
	if err := missingTag(r, s); err != nil {
		return err
	}
	one := r.PathValue("tag")
	if err := editTags(r, s, func(tags []string) []string {
		return slices.DeleteFunc(tags, func(tag string) bool { return one == "" || tag == one })
	}); err != nil {
		return err
	}
	return r.Reply(http.StatusNoContent, nil)
}
