package machine

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

func TestLocate(t *testing.T) {
	st := state.State{Desired: &state.Desired{Spec: &spec.Spec{Hosts: []spec.Host{
		{Address: "host.a", Name: "a", URI: "qemu+ssh://root@10.0.0.1/system"},
		{Address: "host.b", Name: "b", URI: "qemu+tcp://127.0.0.1:1234/system"},
		{Address: "host.c", Name: "c", URI: "qemu+ssh://alias/system"},
	}}}}
	for address, name := range map[string]string{"host.a": "debian", "host.b": "debian", "host.c": "c.example.org"} {
		st.Hosts = st.Hosts.With(address, &state.Host{Inventory: state.Inventory{UUID: "id-" + address, Hostname: name}})
	}
	st.Instances = st.Instances.With("instance.ctl",
		&state.Instance{Address: "instance.ctl", Host: "host.b", NICs: []state.NIC{{MAC: "52:54:00:00:00:0A"}}})
	macs := []string{"", "52:54:00:00:00:0a"}
	for name, c := range map[string]struct {
		machine     Machine
		host, guest spec.Address
	}{
		"nothing known":  {Machine{}, "", ""},
		"UUID":           {Machine{UUID: "ID-host.b"}, "host.b", ""},
		"address":        {Machine{Addresses: []string{"10.0.0.1"}}, "host.a", ""},
		"tunnel":         {Machine{Addresses: []string{"127.0.0.1"}}, "", ""},
		"host name":      {Machine{Hostname: "c"}, "host.c", ""},
		"common name":    {Machine{Hostname: "debian"}, "", ""},
		"guest":          {Machine{MACs: macs}, "host.b", "instance.ctl"},
		"macvtap":        {Machine{UUID: "id-host.b", MACs: macs}, "host.b", ""},
		"set to a host":  {Machine{RunsOn: "a", Hostname: "c"}, "host.a", ""},
		"set to a guest": {Machine{RunsOn: "instance.ctl"}, "host.b", "instance.ctl"},
		"set to none":    {Machine{RunsOn: "none", Hostname: "c"}, "", ""},
		"set by mistake": {Machine{RunsOn: "x", Hostname: "c"}, "host.c", ""},
	} {
		host, guest, err := c.machine.Locate(st)
		if host != c.host || guest != c.guest || (err != nil) != (c.machine.RunsOn == "x") {
			t.Errorf("%s: %q, %q, %v", name, host, guest, err)
		}
	}
}
