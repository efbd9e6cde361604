package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/lazy"
)

// Released servers have no code for a route or field that they don't know, so their words are all there is to go by.
var (
	unknownRoute = lazy.Regexp(`^there is no \S+ \S+; see /openapi\.json$`)
	unknownField = lazy.Regexp(
		`^(?:body|query)\.(?:(\S+): there is no such (?:field|parameter)|spec: there is no field "([^"]+)")`)
)

// explainOlderServer turns the refusal of a route, parameter or field into advice to upgrade. This client's requests
// are typed, so only a server of an earlier release can fail to know one. Other errors are returned as they are.
func (c *Client) explainOlderServer(ctx context.Context, base, method, path string, err error) error {
	e, ok := errors.AsType[*wire.Error](err)
	if !ok {
		return err
	}
	var unknown []string
	switch {
	case e.Code == wire.CodeWrongMethod, e.Code == wire.CodeNotFound && unknownRoute().MatchString(e.Message):
		route, _, _ := strings.Cut(path, "?")
		unknown = []string{method + " " + route}
	case e.Code == wire.CodeInvalid:
		for _, line := range e.Detail {
			if m := unknownField().FindStringSubmatch(line); m != nil {
				unknown = append(unknown, cmp.Or(m[1], m[2]))
			}
		}
	}
	if len(unknown) == 0 {
		return err
	}
	return &wire.Error{
		Code:    wire.CodeOldMember,
		Message: "this needs a newer server: the one that answered doesn't know " + strings.Join(unknown, ", "),
		Detail:  []string{"Upgrade " + c.nameOldest(ctx, base) + " to the release of this client, and try again."},
	}
}

// nameOldest names the members of the lowest level. The member at base may only have forwarded the request.
func (c *Client) nameOldest(ctx context.Context, base string) string {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	var list wire.Members
	if resp, err := c.ForStack("").send(ctx, base, http.MethodGet, "/v1/members", nil, nil); err == nil {
		_ = json.NewDecoder(resp.Body).Decode(&list) // A refusal, as of a tenant, lists nobody.
		resp.Body.Close()
	}
	known := slices.DeleteFunc(list.Members, func(m wire.Member) bool { return m.Level == 0 })
	if len(known) == 0 {
		return "the servers"
	}
	lowest := slices.MinFunc(known, func(a, b wire.Member) int { return cmp.Compare(a.Level, b.Level) }).Level
	var names []string
	for i := range known {
		if m := &known[i]; m.Level == lowest {
			names = append(names, fmt.Sprintf("%s (novaplan %s)", m.ID, m.Version))
		}
	}
	return strings.Join(names, ", ")
}
