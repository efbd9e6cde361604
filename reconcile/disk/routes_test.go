package disk

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/spec"
)

// TestDefaultRoutes has guests with several interfaces, each written as its gateway, "none" without one, or "dhcp".
func TestDefaultRoutes(t *testing.T) {
	for _, tc := range []struct {
		nics []string
		// These list the interface, gateway and metric of each default route. OpenStack's files omit DHCP routes.
		noCloud, others []string
	}{
		{[]string{"10.0.0.1"}, []string{"nic0 10.0.0.1 0"}, []string{"nic0 10.0.0.1"}},
		{[]string{"dhcp"}, []string{"nic0 dhcp 0"}, nil},
		{[]string{"10.0.0.1", "10.1.0.1", "10.2.0.1"}, []string{"nic0 10.0.0.1 0"}, []string{"nic0 10.0.0.1"}},
		{[]string{"none", "10.1.0.1"}, []string{"nic1 10.1.0.1 0"}, []string{"nic1 10.1.0.1"}},
		{[]string{"fd00::1", "10.1.0.1", "fd01::1"}, []string{"nic0 fd00::1 0", "nic1 10.1.0.1 0"},
			[]string{"nic0 fd00::1", "nic1 10.1.0.1"}},
		{[]string{"dhcp", "dhcp", "dhcp"}, []string{"nic0 dhcp 0", "nic1 dhcp 200", "nic2 dhcp 300"}, nil},
		{[]string{"dhcp", "10.1.0.1", "dhcp"}, []string{"nic0 dhcp 100", "nic1 10.1.0.1 0", "nic2 dhcp 200"},
			[]string{"nic1 10.1.0.1"}},
	} {
		drive := ConfigDrive{InstanceID: "i"}
		for i, via := range tc.nics {
			nic := GuestNIC{Name: fmt.Sprint("nic", i), MAC: fmt.Sprintf("52:54:00:00:00:%02d", i)}
			if gateway, err := netip.ParseAddr(via); err == nil {
				nic.Gateway, nic.Address = gateway, netip.PrefixFrom(gateway.Next(), 24)
			} else if via == "none" {
				nic.Address = netip.MustParsePrefix("10.9.0.5/24")
			}
			drive.NICs = append(drive.NICs, nic)
		}
		if diff := cmp.Diff(tc.noCloud, noCloudRoutes(t, drive)); diff != "" {
			t.Errorf("%v: default routes (-want +got):\n%s", tc.nics, diff)
		}
		if diff := cmp.Diff(tc.others, openStackRoutes(t, drive)); diff != "" {
			t.Errorf("%v: OpenStack's default routes (-want +got):\n%s", tc.nics, diff)
		}
	}
}

func noCloudRoutes(t *testing.T, drive ConfigDrive) []string {
	var config networkConfig
	readJSON(t, drive, noCloudLabel, "network-config", &config)
	var found []string
	for name, e := range config.Network.Ethernets {
		for _, r := range e.Routes {
			found = append(found, fmt.Sprintf("%s %s 0", name, r.Via))
		}
		if e.DHCP4 {
			metric := 0
			if e.Overrides != nil {
				metric = e.Overrides.RouteMetric
			}
			found = append(found, fmt.Sprintf("%s dhcp %d", name, metric))
		}
	}
	slices.Sort(found)
	return found
}

func openStackRoutes(t *testing.T, drive ConfigDrive) []string {
	drive.Type = spec.ConfigDrive2
	var config networkData
	readJSON(t, drive, configDrive2Label, openStackDir+"network_data.json", &config)
	var found []string
	for _, n := range config.Networks {
		for _, r := range n.Routes {
			found = append(found, n.Link+" "+r.Gateway)
		}
	}
	return found
}

// readJSON reads a file of JSON on a drive.
func readJSON(t *testing.T, drive ConfigDrive, label, name string, into any) {
	t.Helper()
	content, err := drive.Bytes()
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal([]byte(read(t, content, label)[name]), into); err != nil {
		t.Fatal(name, err)
	}
}

// Each family has its default route and its static routes, at its own address.
func TestRoutesOfBothFamilies(t *testing.T) {
	prefix, addr := netip.MustParsePrefix, netip.MustParseAddr
	drive := ConfigDrive{InstanceID: "i", NICs: []GuestNIC{{
		Name: "nic0", MAC: "52:54:00:00:00:01", Address: prefix("10.0.0.5/24"), Gateway: addr("10.0.0.1"),
		More: []netip.Prefix{prefix("fd00::5/64")}, Gateway6: addr("fe80::1"),
		Routes: []Route{{prefix("10.9.0.0/16"), addr("10.0.0.9"), 50}},
	}}}
	var config networkConfig
	readJSON(t, drive, noCloudLabel, "network-config", &config)
	want := []route{
		{To: "0.0.0.0/0", Via: "10.0.0.1"}, {To: "10.9.0.0/16", Via: "10.0.0.9", Metric: 50},
		{To: "::/0", Via: "fe80::1"},
	}
	if diff := cmp.Diff(want, config.Network.Ethernets["nic0"].Routes); diff != "" {
		t.Errorf("version 2 (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]subnet{
		{Type: "static", Address: "10.0.0.5/24", Gateway: "10.0.0.1",
			Routes: []subnetRoute{{"10.9.0.0/16", "10.0.0.9", 50}}},
		{Type: "static", Address: "fd00::5/64", Gateway: "fe80::1"},
	}, config.Config[0].Subnets); diff != "" {
		t.Errorf("version 1 (-want +got):\n%s", diff)
	}
	got := openStackRoutes(t, drive)
	if !slices.Equal(got, []string{"nic0 10.0.0.1", "nic0 10.0.0.9", "nic0 fe80::1"}) {
		t.Errorf("OpenStack's: %v", got)
	}
}

func TestRouterOutsideTheSubnet(t *testing.T) {
	prefix, router := netip.MustParsePrefix, netip.MustParseAddr("198.51.100.254")
	drive := ConfigDrive{InstanceID: "i", NICs: []GuestNIC{{
		Name: "nic0", MAC: "52:54:00:00:00:01", Address: prefix("203.0.113.8/32"), Gateway: router,
		Routes: []Route{{To: prefix("10.9.0.0/16"), Via: router}},
	}}}
	var config networkConfig
	readJSON(t, drive, noCloudLabel, "network-config", &config)
	if diff := cmp.Diff([]route{
		{To: "198.51.100.254/32", Via: "0.0.0.0", Scope: "link"},
		{To: "0.0.0.0/0", Via: "198.51.100.254", OnLink: true},
		{To: "10.9.0.0/16", Via: "198.51.100.254", OnLink: true},
	}, config.Network.Ethernets["nic0"].Routes); diff != "" {
		t.Errorf("version 2 (-want +got):\n%s", diff)
	}
	if got := openStackRoutes(t, drive); len(got) != 3 || got[0] != "nic0 0.0.0.0" {
		t.Errorf("OpenStack's: %v", got)
	}
}

func TestCloudbaseInitGetsOneAddressOfEachFamily(t *testing.T) {
	prefix, addr := netip.MustParsePrefix, netip.MustParseAddr
	n := GuestNIC{
		Address: prefix("10.0.0.5/24"), Gateway: addr("10.0.0.1"), Gateway6: addr("fd09::1"),
		More: []netip.Prefix{prefix("fd00::5/64"), prefix("10.0.0.6/24"), prefix("fd00::6/64")},
	}.ForCloudbaseInit()
	if fmt.Sprint(n.Address, n.Gateway, n.More) != "10.0.0.5/24 10.0.0.1 [fd00::5/64]" || n.Gateway6.IsValid() {
		t.Errorf("%+v", n)
	}
}
