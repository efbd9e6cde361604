package scope

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/spec"
)

func TestViewerHasOnlyDevicesInForceRead(t *testing.T) {
	at := func(ip string) *spec.Spec {
		fence := &spec.Fence{Agent: "fence_redfish", Options: map[string]spec.Secret{"ip": {HMAC: []byte(ip)}}}
		return &spec.Spec{Hosts: []spec.Host{{Address: "host.a", Fence: fence}}}
	}
	st := state.State{Desired: &state.Desired{Spec: at("old")}}
	for _, role := range []state.Role{state.Viewer, state.Operator} {
		for _, ip := range []string{"old", "new"} {
			s, barred := WithoutBarredDevices(auth.Caller{Role: role}, st, at(ip))
			want := role == state.Viewer && ip == "new"
			if (s.Hosts[0].Fence == nil) != want || (len(barred) > 0) != want {
				t.Errorf("%s, %s device: %v, %v", role, ip, s.Hosts[0].Fence, barred)
			}
		}
	}
}
