package api_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/spec"
)

// shopOperator is the key of the token of stack shop in the fixture.
const shopOperator state.Role = "shop's operator"

// canaries match all that stack shop must not learn. Its neighbour is called canary, the host stack's guests and the
// machines in the hosts' URIs contain that word, and the fleet's admin applies them with it in the id of the request.
var canaries = regexp.MustCompile(`(?i).{0,80}(canary|sim://).{0,80}`)

func hostStack() *spec.Spec {
	s := fleet(2, "")
	for i := range s.Instances {
		s.Instances[i].Address, s.Instances[i].Name = spec.Address("instance.canary").Index(i), fmt.Sprint("canary-", i)
	}
	for i := range s.Hosts {
		s.Hosts[i].URI = fmt.Sprint("sim://canary", i)
	}
	s.Quotas = []spec.Quota{
		{Stack: "canary", Limits: map[spec.Resource]int64{spec.QuotaInstances: 9}},
		{Stack: "shop", Limits: map[spec.Resource]int64{spec.QuotaInstances: 4}},
	}
	return s
}

// tenant is a stack with n instances, a volume and an image.
func tenant(name string, n int) *spec.Spec {
	from := fleet(n, "")
	s := &spec.Spec{Fleet: "default", Stack: name, Tenant: true, Instances: from.Instances, Images: from.Images}
	s.Images[0].Address, s.Images[0].Location = spec.Address("image.own").In(name), "https://images.invalid/"+name
	s.Volumes = []spec.Volume{
		{Address: spec.Address("volume.data").In(name), Name: "data", Size: 1024, Pool: "pool.vms"},
	}
	for i := range s.Instances {
		s.Instances[i].Address, s.Instances[i].Name = s.Instances[i].Address.In(name), fmt.Sprint(name, "-", i)
	}
	return s
}

// newStacks returns a fleet with the tenants canary and shop. Each has two revisions, trash and a pending plan.
func newStacks(t *testing.T) (h *fixture, pending map[string]string) {
	h, pending = newFixture(t), map[string]string{}
	admin := h.as(state.Admin)
	h.apply(admin, h.encoded(hostStack()), "canary-hosts")
	made, err := admin.CreateToken(t.Context(), wire.TokenRequest{Name: "team", Role: "operator", Stack: "shop"})
	if err != nil || made.Stack != "shop" {
		t.Fatal(made, err)
	}
	h.tokens[shopOperator] = made.Secret
	for _, name := range []string{"shop", "canary"} {
		c := map[string]*client.Client{"shop": h.as(shopOperator), "canary": admin}[name]
		for _, n := range []int{3, 2} {
			if r := h.apply(c, h.encoded(tenant(name, n)), fmt.Sprint(name, n)); len(r.Failed)+len(r.Left) > 0 {
				t.Fatalf("%s: %+v", name, r)
			}
		}
		s := h.encoded(tenant(name, 1))
		p := h.plan(s)
		var submitted wire.Submitted
		h.decode(state.Admin, "POST /v1/plans",
			wire.SubmitRequest{Spec: s, Base: p.Base, Digest: p.Digest, Summary: name, Why: []string{}}, &submitted)
		pending[name] = submitted.ID
	}
	return h, pending
}

func (h *fixture) ask(role state.Role, request string, body any) (int, string) {
	h.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	return h.raw(role, method, path, body, nil)
}

func (h *fixture) decode(role state.Role, request string, body, into any) {
	h.t.Helper()
	status, text := h.ask(role, request, body)
	if status != http.StatusOK || json.Unmarshal([]byte(text), into) != nil {
		h.t.Fatalf("%s: %d %s", request, status, text)
	}
}

// probe is a request of stack shop's operator, and the status that it must get.
type probe struct {
	path   string // replaces the route's path, or is added to it if it is a query
	body   any
	status int
}

// tenantRoutes has requests for every route that serves the credentials of a stack.
func tenantRoutes(h *fixture, pending map[string]string) map[string][]probe {
	st := h.rec.State()
	operation, trash := map[string]string{}, map[string]string{}
	for id, o := range st.Operations.All() {
		operation[o.Owner()] = id
	}
	for id, item := range st.Trash.All() {
		trash[item.Instance.Tenant()] = id
	}
	at := func(a string, status int) probe { return probe{"?address=" + url.QueryEscape(a), nil, status} }
	post := func(body any, status int) probe { return probe{"", body, status} }
	ok, own, other := []probe{{status: 200}}, h.encoded(tenant("shop", 3)), h.encoded(tenant("canary", 1))
	const theirs, hosts = "canary/instance.vm[0]", "instance.canary[0]"
	consoles := []probe{at(theirs, 404), at(hosts, 404)}
	reboot := func(a string) wire.Options { return wire.Options{Asks: []wire.Ask{{Action: "reboot", Instance: a}}} }
	plans := []probe{
		post(wire.PlanRequest{Spec: other}, 403), post(wire.PlanRequest{Spec: h.encoded(hostStack())}, 403),
		post(wire.PlanRequest{From: wire.From{Revision: 1}}, 404), post(wire.PlanRequest{Options: reboot(theirs)}, 404),
		post(wire.PlanRequest{From: wire.From{Pending: pending["canary"]}}, 404),
		post(wire.PlanRequest{Options: wire.Options{Destroy: true, Target: []string{theirs}}}, 404),
	}
	var applies []probe
	for _, p := range plans {
		r := p.body.(wire.PlanRequest)
		applies = append(applies, post(wire.ApplyRequest{Spec: r.Spec, From: r.From, Options: r.Options}, p.status))
	}
	link := func(a string) any { return wire.LinkRequest{Console: &wire.ConsoleScope{Address: a, Kind: "serial"}} }
	purge := func(id string) any { return wire.PurgeRequest{Trash: []string{id}, Confirmed: "default"} }
	return map[string][]probe{
		"GET /v1/identity": ok, "GET /v1/stacks": ok, "GET /v1/catalog": ok, "GET /v1/hosts": ok, "GET /v1/volumes": ok,
		"GET /v1/images": ok, "GET /v1/overview": ok, "GET /v1/revisions": ok, "GET /v1/plans": ok, "GET /v1/trash": ok,
		"GET /v1/session": ok, "DELETE /v1/session": ok, "GET /v1/access-keys": ok, "GET /v1/inventory/prometheus": ok,
		"GET /v1/networks": ok, "GET /v1/backup-sets": ok,
		"GET /v1/backups":             {at("instance.vm[0]", 200), at(theirs, 404), at(hosts, 404)},
		"POST /v1/access-keys":        {post(wire.AccessKeyRequest{Stack: "other"}, 400)},
		"DELETE /v1/access-keys/{id}": {{"/v1/access-keys/NPNOBODY", nil, 404}},
		"GET /v1/status":              {{status: 200}, {"?stale=true", nil, 200}, {"?stack=canary", nil, 403}},
		"GET /v1/instances":           {{status: 200}, {"?index=1&wait=1ms", nil, 200}, {"?stack=default", nil, 403}},
		"GET /v1/operations":          {{status: 200}, {"?request=canary2", nil, 200}},
		"GET /v1/history":             {{status: 200}, {"?q=e", nil, 200}, at("host.kvm1", 200), at(theirs, 200)},
		"GET /v1/host":                {at("host.kvm1", 200)},
		"GET /v1/instance":            {at("instance.vm[0]", 200), at(theirs, 404), at(hosts, 404)},
		"GET /v1/volume":              {at("volume.data", 200), at("canary/volume.data", 404)},
		"GET /v1/image":               {at("image.own", 200), at("canary/image.own", 404)},
		"GET /v1/spec": {{status: 200}, at("host.kvm1", 404), at(theirs, 404), {"?revision=1", nil, 404},
			{"?pending=" + pending["canary"], nil, 404}, {"?pending=" + pending["shop"], nil, 200}},
		"GET /v1/revisions/{from}/diff/{to}": {
			{"/v1/revisions/2/diff/3", nil, 200}, {"/v1/revisions/1/diff/3", nil, 404},
			{"/v1/revisions/3/diff/5", nil, 404},
		},
		"GET /v1/operations/{id}": {{"/v1/operations/" + operation["shop"], nil, 200},
			{"/v1/operations/" + operation["canary"], nil, 404}, {"/v1/operations/" + operation[""], nil, 404}},
		"GET /v1/requests/{request}/events": {
			{"/v1/requests/shop2/events", nil, 200}, {"/v1/requests/canary2/events", nil, 404},
		},
		"GET /v1/console": append(consoles, at("instance.vm[0]", 200)), "POST /v1/console": consoles,
		"GET /v1/console/socket": consoles,
		"POST /v1/links": {
			post(link("instance.vm[0]"), 200), post(link(theirs), 404), post(link(hosts), 404),
		},
		"POST /v1/instance/password": {
			post(wire.PasswordRequest{Address: "instance.vm[0]", User: "ann", Password: "x"}, 200),
			post(wire.PasswordRequest{Address: "instance.vm[0]", User: "root:x", Password: "x"}, 400),
			post(wire.PasswordRequest{Address: "instance.vm[0]", User: "ann", Password: "x\nroot:y"}, 400),
			post(wire.PasswordRequest{Address: theirs, User: "ann", Password: "x"}, 404),
			post(wire.PasswordRequest{Address: hosts, User: "ann", Password: "x"}, 404),
		},
		"POST /v1/download": {
			post(wire.DownloadRequest{Address: theirs}, 404), post(wire.DownloadRequest{Address: hosts}, 404),
			post(wire.DownloadRequest{Address: "canary/volume.data"}, 404),
			post(wire.DownloadRequest{Address: "instance.vm[0]", Disk: "nosuch"}, 400),
		},
		"POST /v1/export": {{status: 409}, {"?stack=canary", nil, 403}},
		"POST /v1/export/hand-over": {post(wire.HandOverRequest{Version: "x"}, 409),
			post(wire.HandOverRequest{Version: "x", Spec: other}, 403)},
		"POST /v1/trash/undelete": {post(wire.UndeleteRequest{ID: trash["canary"]}, 404)},
		"POST /v1/seal":           {post(wire.SealRequest{Texts: []string{"x"}}, 200)},
		"POST /v1/status": {
			post(wire.StatusRequest{Spec: own}, 200), post(wire.StatusRequest{Spec: other}, 403),
		},
		"POST /v1/explain": {post(wire.ExplainRequest{Address: "instance.vm[0]"}, 200),
			post(wire.ExplainRequest{Address: theirs}, 404), post(wire.ExplainRequest{Address: hosts}, 404),
			post(wire.ExplainRequest{Address: theirs, Spec: other}, 403)},
		"GET /v1/usage":         {{status: 200}, {"?brief=true", nil, 200}},
		"GET /v1/usage/history": {at("instance.vm[0]", 200), at(theirs, 404), at(hosts, 404), at("host.kvm1", 403)},
		"POST /v1/instance/power": {post(wire.PowerRequest{Address: theirs, State: "stopped"}, 404),
			post(wire.PowerRequest{Address: "instance.vm[0]", State: "stopped"}, 409)},
		"GET /v1/whatif/choices": {at("instance.new", 200), at(theirs, 404)},
		"POST /v1/whatif": {post(`{"address":"instance.vm","count":1}`, 200),
			post(`{"address":"instance.vm[0]","size":{"vcpus":3}}`, 200),
			post(`{"address":"canary/instance.vm[0]","size":{"vcpus":3}}`, 404),
			post(`{"address":"instance.n","size":{"vcpus":1,"memory_mib":512},"new":{"image":"shop/image.own"}}`, 200),
			post(`{"address":"instance.vm[0]","state":"stopped"}`, 200),
			post(wire.WhatIfRequest{Address: theirs, State: "stopped"}, 404),
			post(`{"address":"canary/instance.vm","count":1}`, 404),
			post(`{"address":"host.kvm1","mode":"drain"}`, 403)},
		"POST /v1/plan": append(plans, post("{}", 200), post(wire.PlanRequest{Spec: own}, 200),
			post(`{"options":{"destroy":true}}`, 200), post(`{"folder":true}`, 404),
			post(`{"options":{"target":["instance.canari"]}}`, 404),
			post(wire.PlanRequest{Options: reboot(hosts)}, 200),
			post(wire.PlanRequest{Spec: h.encoded(tenant("shop", 900))}, 200)),
		"POST /v1/operations/cancel": {post(`{"all":true,"dry_run":true}`, 200), post(`{"targets":["nosuch"]}`, 404),
			post(`{"targets":["host.kvm1"]}`, 200)},
		"POST /v1/apply":        append(applies, post(wire.ApplyRequest{Spec: own, Digest: "stale"}, 409)),
		"POST /v1/cancel":       {post(wire.CancelRequest{Request: "canary2"}, 200)},
		"POST /v1/plans":        {post(wire.SubmitRequest{Spec: other, Why: []string{}}, 403)},
		"DELETE /v1/plans/{id}": {{"/v1/plans/" + pending["canary"], nil, 404}},
		"POST /v1/trash/purge":  {post(purge(trash["canary"]), 404), post(purge(trash["shop"]), 200)},
	}
}

// watch returns what a stream sends up to the text last. It calls meanwhile when the stream is open.
func (h *fixture) watch(role state.Role, path, last string, meanwhile func()) string {
	h.t.Helper()
	ctx, cancel := context.WithTimeout(h.t.Context(), time.Minute)
	defer cancel()
	req, _ := http.NewRequestWithContext(ctx, http.MethodGet, h.server.URL+path, nil)
	req.Header.Set("Authorization", "Bearer "+h.tokens[role])
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		h.t.Fatal(err)
	}
	defer resp.Body.Close()
	meanwhile()
	var seen strings.Builder
	for !strings.Contains(seen.String(), last) {
		if _, err := io.CopyN(&seen, resp.Body, 1); err != nil {
			h.t.Fatalf("%v after %s", err, &seen)
		}
	}
	return seen.String()
}

// TestATenantSeesAndChangesNothingElse walks all routes with a token of a stack.
func TestATenantSeesAndChangesNothingElse(t *testing.T) {
	h, pending := newStacks(t)
	routes := tenantRoutes(h, pending)
	_, before := h.ask(state.Admin, "GET /v1/history?stack=canary&limit=10000", nil)
	for route, least := range described(t) {
		method, pattern, _ := strings.Cut(route, " ")
		probes, served := routes[route]
		if least == "anyone" || route == "GET /v1/events" {
			continue
		} else if !served {
			probes = []probe{{strings.NewReplacer("{id}", "x").Replace(pattern), "{}", 403}}
		}
		for _, p := range probes {
			if !strings.HasPrefix(p.path, "/") {
				p.path = pattern + p.path
			}
			status, text := h.raw(shopOperator, method, p.path, p.body, nil)
			if status != p.status {
				t.Errorf("%s %s %.80v: %d, want %d: %.300s", method, p.path, p.body, status, p.status, text)
			}
			// An answer may repeat what the request has named.
			for _, echo := range []string{"canary/instance.vm", "canary/volume.data", "canary/image.own"} {
				if status == 404 {
					text = strings.ReplaceAll(text, "no "+echo, "")
				}
			}
			text = strings.NewReplacer("shop/instance.canary", "", "about stack canary", "", "request canary2", "",
				"canary/instance.vm[0] runs nowhere", "").Replace(text)
			if leak := canaries.FindString(text); leak != "" {
				t.Errorf("%s %s shows %s", method, p.path, leak)
			}
		}
	}
	_, after := h.ask(state.Admin, "GET /v1/history?stack=canary&limit=10000", nil)
	if events := func(s string) string { return s[:strings.Index(s, `"oldest"`)] }; events(before) != events(after) {
		t.Errorf("something happened to the other stack:\n%s\n%s", before, after)
	}
}

func TestATenantStoresNoLongTexts(t *testing.T) {
	h, _ := newStacks(t)
	own, long := h.encoded(tenant("shop", 1)), strings.Repeat("x", 17<<10)
	for route, bodies := range map[string][]any{
		"POST /v1/apply": {wire.ApplyRequest{Spec: own, Digest: "d", Message: long}},
		"POST /v1/plans": {
			wire.SubmitRequest{Spec: own, Digest: "d", Message: long, Why: []string{}},
			wire.SubmitRequest{Spec: own, Digest: "d", Why: slices.Repeat([]string{long}, 16)},
		},
	} {
		for _, body := range bodies {
			if status, text := h.ask(shopOperator, route, body); status != 400 || !strings.Contains(text, "KiB") {
				t.Errorf("%s: %d %.200s", route, status, text)
			}
		}
	}
}

func TestATenantSeesWhatADrainDoesToItsGuests(t *testing.T) {
	h, _ := newStacks(t)
	guest, _ := h.rec.State().Instances.Get("shop/instance.vm[0]")
	drained := hostStack()
	drained.Hosts[slices.IndexFunc(drained.Hosts, func(h spec.Host) bool { return h.Address == guest.Host })].Mode =
		spec.ModeDrain
	stream := h.watch(shopOperator, "/v1/events?index=0&progress=true", "the end", func() {
		h.apply(h.as(state.Admin), h.encoded(drained), "drain")
		h.propose(state.Command{Note: &state.Note{Kind: "test", Message: "the end", Tenant: "shop"}})
	})
	_, followed := h.ask(shopOperator, "GET /v1/requests/drain/events", nil)
	for _, text := range []string{stream, followed} {
		if leak := canaries.FindString(text); leak != "" || !strings.Contains(text, "migrate") {
			t.Errorf("it shows %q in %s", leak, text)
		}
	}
	var history wire.History
	h.decode(shopOperator, "GET /v1/history?address=instance.vm%5B0%5D&limit=1", nil, &history)
	e := history.Events[0]
	if !strings.Contains(e.Message, "drain") || !strings.Contains(e.By, "the admin") || e.From != "" {
		t.Errorf("the history doesn't say who and why: %+v", e)
	}
}

func TestSelectingAStack(t *testing.T) {
	h, _ := newStacks(t)
	for name, want := range map[string]struct {
		revision  uint64
		instances int
	}{"": {5, 6}, "default": {1, 2}, "shop": {3, 2}, "canary": {5, 2}, "new": {0, 0}} {
		var s wire.Status
		var o wire.Overview
		h.decode(state.Viewer, "GET /v1/status?stack="+name, nil, &s)
		h.decode(state.Viewer, "GET /v1/overview?stack="+name, nil, &o)
		if s.Revision != want.revision || len(s.Instances) != want.instances || len(s.Hosts) != 2 ||
			o.Summary.Revision != want.revision || len(o.Instances) != want.instances {
			t.Errorf("stack %q: revision %d with %d instances, want %+v", name, s.Revision, len(s.Instances), want)
		}
	}
	var revisions wire.Revisions
	h.decode(state.Viewer, "GET /v1/revisions", nil, &revisions)
	for _, r := range revisions.Revisions {
		if r.InForce != (r.Number%2 == 1) {
			t.Errorf("%+v", r)
		}
	}
	stacks, err := h.as(state.Viewer).Stacks(t.Context())
	if err != nil || len(stacks.Stacks) != 3 || stacks.Stacks[2].Usage[0].Used != 2 ||
		*stacks.Stacks[2].Usage[0].Limit != 4 {
		t.Errorf("stacks: %+v, %v", stacks, err)
	}
	catalog, err := h.as(shopOperator).Catalog(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	shared, err := api.DecodeSpec(catalog.Spec)
	if text := fmt.Sprintf("%+v", shared); err != nil || len(shared.Flavors) != 1 || canaries.MatchString(text) {
		t.Errorf("catalog: %s, %v", text, err)
	}
	h.destroy(h.as(state.Operator).ForStack("shop"))
	if st := h.rec.State(); st.Instances.Len() != 4 || len(st.Part("shop").Instances) != 0 {
		t.Errorf("%d instances are left", st.Instances.Len())
	}
}

func TestTokensOfAStackAreRefused(t *testing.T) {
	h := newFixture(t)
	for body, want := range map[string]string{
		`{"name":"x","role":"admin","stack":"shop"}`:     "administers the whole fleet",
		`{"name":"x","role":"viewer","stack":"default"}`: "which has the hosts",
		`{"name":"x","role":"viewer","stack":"a/b"}`:     "can't be the name",
	} {
		if status, text := h.ask(state.Admin, "POST /v1/tokens", body); status != 400 || !strings.Contains(text, want) {
			t.Errorf("%s: %d %s", body, status, text)
		}
	}
}

// TestSessionsKeepTheirStack also shows that selecting a stack doesn't turn a console link to another guest.
func TestSessionsKeepTheirStack(t *testing.T) {
	h, _ := newStacks(t)
	logIn := func(body string) func(path string) (int, string) {
		resp, err := http.Post(h.server.URL+"/v1/session", "application/json", strings.NewReader(body))
		if err != nil || resp.Body.Close() != nil || len(resp.Cookies()) != 1 {
			t.Fatal(resp, err)
		}
		return func(path string) (int, string) {
			req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, h.server.URL+path, nil)
			req.AddCookie(resp.Cookies()[0])
			got, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			defer got.Body.Close()
			text, _ := io.ReadAll(got.Body)
			return got.StatusCode, string(text)
		}
	}
	var login, console wire.Link
	h.decode(shopOperator, "POST /v1/links", "{}", &login)
	for _, body := range []string{`{"token":"` + h.tokens[shopOperator] + `"}`, `{"link":"` + login.Secret + `"}`} {
		get := logIn(body)
		if status, text := get("/v1/overview"); status != 200 || canaries.MatchString(text) {
			t.Errorf("overview: %d %s", status, text)
		}
		if status, _ := get("/v1/settings"); status != 403 {
			t.Errorf("settings: %d", status)
		}
	}
	h.decode(state.Admin, "POST /v1/links", `{"console":{"address":"instance.canary[0]","kind":"serial"}}`, &console)
	get := logIn(`{"link":"` + console.Secret + `"}`)
	if status, text := get("/v1/console?address=instance.canary%5B0%5D&stack=shop"); status != 200 {
		t.Errorf("the link's address got a prefix: %d %s", status, text)
	}
}

// startingRecord starts the first operation just before the first command that would cancel it.
type startingRecord struct {
	api.Record
	st        state.State
	withdrawn []string
}

func (r *startingRecord) State() state.State { return r.st }

func (r *startingRecord) Propose(_ context.Context, c state.Command) (state.Result, error) {
	if slices.Contains(c.Cancel.Operations, "a") {
		r.st.Operations = r.st.Operations.With("a", &state.Operation{ID: "a", Request: "r", Phase: state.Running})
		return state.Result{Refused: &state.Refusal{Code: state.WrongPhase}}, nil
	}
	r.withdrawn = c.Cancel.Operations
	return state.Result{}, nil
}

func TestCancelWhileAnOperationStarts(t *testing.T) {
	h, rec := newFixture(t), &startingRecord{}
	for _, id := range []string{"a", "b"} {
		rec.st.Operations = rec.st.Operations.With(id, &state.Operation{ID: id, Request: "r", Phase: state.Pending})
	}
	h.ports.Record = rec
	h.server = h.serve(h.ports)
	status, text := h.ask(state.Operator, "POST /v1/cancel", wire.CancelRequest{Request: "r"})
	if status != http.StatusOK || !slices.Equal(rec.withdrawn, []string{"b"}) {
		t.Errorf("%d %s: withdrew %v", status, text, rec.withdrawn)
	}
}
