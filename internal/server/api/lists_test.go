package api_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/spec"
)

// zonedFleet has a zone for each of its two hosts, and a volume on its first instance.
func zonedFleet(n int) *spec.Spec {
	s := fleet(n, "")
	s.Zones = []spec.Zone{{Address: "zone.a", Name: "a"}, {Address: "zone.b", Name: "b"}}
	s.Hosts[0].Zone, s.Hosts[1].Zone = "zone.a", "zone.b"
	s.Volumes = []spec.Volume{{Address: "volume.data", Name: "data", Size: 1024, Pool: "pool.vms"}}
	s.Instances[0].Attach = []spec.Attach{{Volume: "volume.data"}}
	return s
}

func TestListFilters(t *testing.T) {
	h := newFixture(t)
	s := zonedFleet(12)
	s.Instances[3].State = spec.Stopped
	h.apply(h.as(state.Operator), h.encoded(s), "r1")
	volume, err := h.as(state.Viewer).Volume(t.Context(), "volume.data")
	if err != nil || volume.Instance != "instance.vm[0]" || volume.Zone == "" {
		t.Fatalf("%+v, %v", volume, err)
	}
	for path, want := range map[string]int{
		"instances": 12, "instances?host=kvm1": 6, "instances?host=host.kvm2": 6, "instances?host=kvm": 0,
		"instances?zone=a": 6, "instances?zone=a&host=kvm2": 0, "instances?state=stopped": 1, "instances?name=vm-1": 1,
		"instances?q=vm-1&limit=1": 3, "hosts?zone=b": 1, "hosts?name=kvm1": 1, "hosts?state=up": 2,
		"hosts?state=unreachable": 0, "volumes?state=attached": 1, "volumes?state=detached": 0, "volumes?name=x": 0,
		"volumes?host=" + volume.HostName + "&zone=" + volume.Zone: 1, "volumes?zone=c": 0, "volumes?host=c": 0,
		"images?name=debian": 1, "images?name=x": 0,
	} {
		status, body := h.raw(state.Viewer, "GET", "/v1/"+path, nil, nil)
		var list struct{ Total int }
		if err := json.Unmarshal([]byte(body), &list); err != nil || status != http.StatusOK || list.Total != want {
			t.Errorf("%s: %d %.200s, want %d matches", path, status, body, want)
		}
	}
	for path, want := range map[string]int{
		"host?address=host.kvm1": 200, "image?address=image.debian": 200, "host?address=host.kvm3": 404,
		"image?address=host.kvm1": 404, "volume?address=volume.x": 404, "host?address=kvm1": 400, "host": 422,
		"instances?next=x": 400, "images?host=kvm1": 422,
	} {
		if status, body := h.raw(state.Viewer, "GET", "/v1/"+path, nil, nil); status != want {
			t.Errorf("%s: %d %.200s, want %d", path, status, body, want)
		}
	}
	var names []string
	for q := (client.ListQuery{Limit: 5}); ; {
		page, err := h.as(state.Viewer).ListInstances(t.Context(), q)
		if err != nil {
			t.Fatal(err)
		}
		for _, in := range page.Instances {
			names = append(names, strings.TrimPrefix(in.Name, "vm-"))
		}
		q.Next = page.Next
		if q.Next == "" {
			break
		}
	}
	if got := strings.Join(names, " "); got != "0 1 2 3 4 5 6 7 8 9 10 11" {
		t.Errorf("the pages have %s", got)
	}
}

// send sends a request without a body as a viewer. It may be called from any goroutine.
func (h *fixture) send(method, path string) (resp *http.Response, body string) {
	req, _ := http.NewRequestWithContext(h.t.Context(), method, h.server.URL+path, nil)
	req.Header.Set("Authorization", "Bearer "+h.tokens[state.Viewer])
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return &http.Response{}, err.Error()
	}
	defer resp.Body.Close()
	data, _ := io.ReadAll(resp.Body)
	return resp, string(data)
}

// TestBlockingQueriesIgnoreOtherChanges changes the record before and while queries wait. Each must return only with
// the change that it asked about.
func TestBlockingQueriesIgnoreOtherChanges(t *testing.T) {
	h := newFixture(t)
	operator := h.as(state.Operator)
	h.apply(operator, h.encoded(fleet(1, "")), "r1")
	wanted := map[string]string{
		"/v1/instances?name=vm-3":             `"total":1`,
		"/v1/instance?address=instance.vm[3]": `"name":"vm-3"`,
		"/v1/volumes?limit=5":                 `"volume.data"`,
		"/v1/operations?request=r4":           `"total":`,
		"/v1/history?address=instance.vm[3]":  `instance.vm[3]`,
	}
	waiting := map[string]string{}
	for path := range wanted {
		resp, _ := h.send("GET", path)
		waiting[path] = path + "&wait=1m&index=" + resp.Header.Get(api.IndexHeader)
	}
	h.apply(operator, h.encoded(fleet(2, "")), "r2")
	wrong := make(chan string)
	for path, want := range wanted {
		go func() {
			_, body := h.send("GET", waiting[path])
			if !strings.Contains(body, want) || strings.Contains(body, `"total":0`) {
				wrong <- fmt.Sprintf("%s returned %.200s", path, body)
				return
			}
			wrong <- ""
		}()
	}
	h.apply(operator, h.encoded(fleet(3, "")), "r3")
	last := fleet(4, "")
	last.Volumes, last.Instances[3].Attach = zonedFleet(1).Volumes, []spec.Attach{{Volume: "volume.data"}}
	h.apply(operator, h.encoded(last), "r4")
	for range wanted {
		if text := <-wrong; text != "" {
			t.Error(text)
		}
	}
}

func TestWrongMethod(t *testing.T) {
	h := newFixture(t)
	for request, allow := range map[string]string{
		"GET /v1/plan": "POST", "DELETE /v1/instances": "GET, HEAD", "POST /v1/settings": "GET, HEAD, PUT",
		"GET /v1/tokens/x": "DELETE",
	} {
		method, path, _ := strings.Cut(request, " ")
		resp, body := h.send(method, path)
		if resp.StatusCode != http.StatusMethodNotAllowed || resp.Header.Get("Allow") != allow ||
			!strings.Contains(body, wire.CodeWrongMethod) {
			t.Errorf("%s: %s, Allow %q, %s", request, resp.Status, resp.Header.Get("Allow"), body)
		}
	}
}

func TestAStackCountsOnlyItsOwnUseOfASharedNetwork(t *testing.T) {
	h, _ := newStacks(t)
	for role, want := range map[state.Role]int{state.Viewer: 6, shopOperator: 2} {
		got, err := h.as(role).ListNetworks(t.Context(), client.ListQuery{})
		if err != nil || got.Total != 1 || got.Networks[0].Instances != want {
			t.Errorf("%s: %+v, %v", role, got, err)
		}
	}
}
