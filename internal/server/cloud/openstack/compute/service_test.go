package compute

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/hardware"
)

func httpStatus(err error) int {
	if err == nil {
		return http.StatusOK
	}
	return int(cloud.AsError(err).Kind)
}

func TestRequestedVersion(t *testing.T) {
	for _, c := range []struct {
		header, legacy string
		minor, status  int
	}{
		{"", "", 1, 200},
		{"", "2.10", 10, 200},
		{"compute 2.93", "2.10", 93, 200},
		{"volume 3.5, Compute 2.47", "", 47, 200},
		{"volume 3.5", "", 1, 200},
		{"compute latest", "", 93, 200},
		{"compute 2.0", "", 0, 406},
		{"compute 2.94", "", 0, 406},
		{"compute 3.1", "", 0, 406},
		{"compute 2", "", 0, 400},
		{"compute 2.1.1", "", 0, 400},
		{"", "2.-1", 0, 400},
	} {
		h := http.Header{}
		h.Set(versionHeader, c.header)
		h.Set(legacyVersionHeader, c.legacy)
		if minor, err := requestedVersion(h); minor != c.minor || httpStatus(err) != c.status {
			t.Errorf("%+v: got %d, %v", c, minor, err)
		}
	}
}

func TestRouteGates(t *testing.T) {
	ok := func(*rest.Request) error { return nil }
	for minor, want := range map[int][2]int{
		22: {404, 404}, 23: {200, 200}, 42: {200, 200}, 43: {200, 404}, maxVersion: {200, 404},
	} {
		r := &rest.Request{Version: minor}
		if got := [2]int{httpStatus(since(23, ok)(r)), httpStatus(between(23, 42, ok)(r))}; got != want {
			t.Errorf("2.%d: since and between answer %v, want %v", minor, got, want)
		}
	}
}

type emptyPlanner struct{ api.Planner }

func (emptyPlanner) State() state.State { return state.State{} }

// adminRequest returns a request of an admin to an empty fleet.
func adminRequest() (r *rest.Request) {
	s := &rest.Service{Cloud: &cloud.Cloud{}}
	s.HandleOpen("GET /probe", func(routed *rest.Request) error { r = routed; return nil })
	handler := api.New(api.Ports{Planner: emptyPlanner{}}).Mount(s)
	handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/probe", nil))
	r.View = &cloud.View{Cloud: s.Cloud, Observed: &observed.Fleet{}}
	r.View.Caller.Role = state.Admin
	r.View.State.ClusterID = "00000000-0000-4000-8000-000000000001"
	r.View.State.Desired = &state.Desired{Spec: &spec.Spec{}, Index: spec.NewIndex(&spec.Spec{})}
	return r
}

func TestServerFieldsBeginAtTheirMicroversion(t *testing.T) {
	r, s := adminRequest(), &cloud.Server{Address: "instance.a", Want: &spec.Instance{}}
	for r.Version = minVersion; r.Version <= maxVersion; r.Version++ {
		shown := showOneServer(r, s)
		for field, first := range map[string]int{
			"status": 1, "OS-EXT-SRV-ATTR:host": 1, "OS-EXT-SRV-ATTR:hostname": 3, "locked": 9, "host_status": 16,
			"description": 19, "tags": 26, "trusted_image_certificates": 63, "server_groups": 71, "locked_reason": 73,
		} {
			if _, has := shown[field]; has != (r.Version >= first) {
				t.Errorf("2.%d: has %s is %t, want it from 2.%d on", r.Version, field, has, first)
			}
		}
		if _, has := showEditedServer(r, s)["OS-EXT-STS:vm_state"]; has != (r.Version >= 75) {
			t.Errorf("2.%d: an update shows the extensions: %t, want them from 2.75 on", r.Version, has)
		}
	}
}

func TestTopologyShowsTheHostOnlyToAdmins(t *testing.T) {
	r, vcpus := adminRequest(), hardware.CPUSet{0, 1}
	held := &hardware.Assignment{
		Needs: hardware.Needs{Cells: []hardware.GuestCell{{VCPUs: vcpus, Dedicated: vcpus, MemoryMiB: 512}}},
		Cells: []hardware.AssignedCell{{HostCell: 1, Pins: []int{4, 12}, HugePageKiB: 2048}},
	}
	for tenant, ofHost := range map[string]string{"": `"cpu_pinning":{"0":4,"1":12},"host_node":1,`, "shop": ""} {
		r.View.Caller.Tenant = tenant
		want := `{"nodes":[{` + ofHost + `"memory_mb":512,"siblings":[],"vcpu_set":[0,1]}],"pagesize_kb":2048}`
		if got, _ := json.Marshal(topologyOf(r, held)); string(got) != want {
			t.Errorf("got %s\nwant %s", got, want)
		}
	}
}
