package scope

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/spec"
)

func TestViewerHasOnlyDevicesInForceRead(t *testing.T) {
	at := func(ip string) *spec.Spec {
		sealed := spec.Secret{HMAC: []byte(ip), Sealed: []byte(ip)}
		fence := &spec.Fence{Agent: "fence_redfish", Options: map[string]spec.Secret{"ip": sealed}}
		return &spec.Spec{Hosts: []spec.Host{{Address: "host.a", Fence: fence}}, Fencing: spec.Fencing{Leases: ip}}
	}
	st := state.State{Desired: &state.Desired{Spec: at("old")}}
	for _, role := range []state.Role{state.Viewer, state.Operator} {
		for _, ip := range []string{"old", "new"} {
			s, barred := WithoutBarredDevices(auth.Caller{Role: role}, st, at(ip))
			want := role == state.Viewer && ip == "new"
			if (s.Hosts[0].Fence == nil) != want || (s.Fencing.Leases == "") != want || (len(barred) == 2) != want {
				t.Errorf("%s, %s device: %v, %v", role, ip, s.Hosts[0].Fence, barred)
			}
		}
	}
	emptied := at("old")
	emptied.Hosts[0].Fence.Options["ip"] = spec.Secret{HMAC: []byte("old")}
	if s, _ := WithoutBarredDevices(auth.Caller{Role: state.Viewer}, st, emptied); s.Hosts[0].Fence != nil {
		t.Error("a device with an emptied option counts as the one in force")
	}
}
