package clients

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gophercloud/gophercloud/v2/openstack"
	"github.com/gophercloud/gophercloud/v2/openstack/compute/v2/attachinterfaces"
	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/extensions/security/groups"
	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/extensions/security/rules"
	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/ports"
	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/subnets"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const (
	neutronAPI = " /network/v2.0/"
	serversAPI = " /compute/v2.1/servers/"
)

// bodyOfServer returns a request for a small server. more begins with a comma, or is empty.
func bodyOfServer(t *testing.T, u *cloudtest.User, more string) string {
	return fmt.Sprintf(`{"server": {"name": "vm", "flavorRef": %q, "imageRef": %q%s}}`,
		u.Do(t, 200, "GET /compute/v2.1/flavors/detail?sort_key=memory_mb", "").Text("flavors", 0, "id"),
		u.Do(t, 200, "GET /image/v2/images?name=debian", "").Text("images", 0, "id"), more)
}

// bootServer makes a server with bodyOfServer, and waits until it is active.
func bootServer(t *testing.T, u *cloudtest.User, more string) string {
	t.Helper()
	id := u.Do(t, 202, "POST"+serversAPI, bodyOfServer(t, u, more)).Text("server", "id")
	awaitField(t, u, "ACTIVE", "GET"+serversAPI+id, "server", "status")
	return id
}

// awaitField waits until a part of an answer prints as want.
func awaitField(t *testing.T, u *cloudtest.User, want, request string, path ...any) {
	t.Helper()
	cloudtest.Eventually(t, func() error {
		if r := u.Try(t, request, ""); fmt.Sprint(r.Get(path...)) != want {
			return fmt.Errorf("%s: want %v to be %s: %s", request, path, want, r.Body)
		}
		return nil
	})
}

func removeServer(t *testing.T, u *cloudtest.User, id string) {
	t.Helper()
	u.Do(t, 204, "DELETE"+serversAPI+id, "")
	awaitField(t, u, "404", "GET"+serversAPI+id, "itemNotFound", "code")
}

// orFatal returns a function that passes on a result, and ends the test at an error.
func orFatal[T any](result T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return result
	}
}

func TestSecurityGroupsAndRules(t *testing.T) {
	t.Parallel()
	c, ctx := cloudtest.Shared(t), t.Context()
	u, other := c.NewUser(t, "firewall"), c.NewUser(t, "firewall-other")
	neutron := gopher(t, u, openstack.NewNetworkV2)
	g := orFatal(groups.Create(ctx, neutron, groups.CreateOpts{Name: "web", Description: "front"}).Extract())(t)
	if len(g.Rules) != 2 || g.Rules[1].EtherType != "IPv6" || g.Rules[1].RemoteIPPrefix != "" {
		t.Errorf("a new group has the rules %+v", g.Rules)
	}
	var crowd sync.WaitGroup
	for port := range 20 { // as Terraform does
		crowd.Go(func() {
			rule, err := rules.Create(ctx, neutron, rules.CreateOpts{
				SecGroupID: g.ID, Direction: rules.DirIngress, EtherType: rules.EtherType4, Protocol: rules.ProtocolTCP,
				PortRangeMin: 80 + port, PortRangeMax: 80 + port, RemoteIPPrefix: "0.0.0.0/0", Description: "why",
			}).Extract()
			if err == nil {
				rule, err = rules.Get(ctx, neutron, rule.ID).Extract()
			}
			if err != nil || rule.RemoteIPPrefix != "0.0.0.0/0" || rule.Description != "why" {
				t.Errorf("%+v, %v", rule, err)
			}
		})
	}
	crowd.Wait()
	pages := orFatal(rules.List(neutron, rules.ListOpts{
		SecGroupID: g.ID, Direction: "ingress", Limit: 7, SortKey: "port_range_min", SortDir: "desc",
	}).AllPages(ctx))(t)
	all := orFatal(rules.ExtractRules(pages))(t)
	if len(all) != 20 || all[0].PortRangeMin != 99 || all[19].PortRangeMin != 80 {
		t.Fatalf("the pages have %+v", all)
	}
	for fields, status := range map[string]int{
		`"protocol": "6", "port_range_min": 80, "port_range_max": 80`:   409,
		`"protocol": "tcp", "port_range_min": 81, "port_range_max": 80`: 400,
		`"port_range_min": 80, "port_range_max": 80`:                    400,
		`"protocol": "icmp", "port_range_min": 8`:                       201,
		`"protocol": "icmp", "port_range_max": 0`:                       400,
		`"protocol": "vrrp"`:         201,
		`"remote_ip_prefix": "::/0"`: 400, `"remote_ip_prefix": "10.0.0.0/8 x"`: 400,
		`"remote_group_id": "` + g.ID + `"`: 201, `"ethertype": "IPv6", "protocol": "icmp"`: 201,
	} {
		u.Do(t, status, "POST"+neutronAPI+"security-group-rules",
			`{"security_group_rule": {"security_group_id": "`+g.ID+`", "direction": "ingress", `+fields+`}}`)
	}
	remote := orFatal(groups.Create(ctx, neutron, groups.CreateOpts{Name: "remote"}).Extract())(t)
	naming := func(id string) string {
		return fmt.Sprintf(`{"security_group_rule": {"security_group_id": %q, "direction": "ingress",
			"protocol": "icmp", "port_range_min": 3, "port_range_max": 4, "remote_group_id": %q}}`, g.ID, id)
	}
	foreign := other.Do(t, 201, "POST"+neutronAPI+"security-groups", `{"security_group": {"name": "foreign"}}`)
	u.Do(t, 404, "POST"+neutronAPI+"security-group-rules", naming(foreign.Text("security_group", "id")))
	made := u.Do(t, 201, "POST"+neutronAPI+"security-group-rules", naming(remote.ID)).Text("security_group_rule", "id")
	if r := orFatal(rules.Get(ctx, neutron, made).Extract())(t); r.RemoteGroupID != remote.ID ||
		r.RemoteIPPrefix != "" || r.PortRangeMin != 3 || r.PortRangeMax != 4 {
		t.Errorf("the rule reads %+v", r)
	}
	u.Do(t, 204, "DELETE"+neutronAPI+"security-groups/"+remote.ID, "")
	u.Do(t, 404, "GET"+neutronAPI+"security-group-rules/"+made, "")
	var many []string
	for port := range 150 {
		many = append(many, fmt.Sprintf(`{"security_group_id": %q, "direction": "egress", "protocol": "udp",
			"port_range_min": %d, "port_range_max": 999}`, g.ID, port+1))
	}
	if r := u.Do(t, 409, "POST"+neutronAPI+"security-group-rules",
		`{"security_group_rules": [`+strings.Join(many, ",")+`]}`); r.Text("NeutronError", "type") != "OverQuota" {
		t.Errorf("too many rules: %s", r.Body)
	}

	rule, group := neutronAPI+"security-group-rules/"+all[0].ID, neutronAPI+"security-groups/"+g.ID
	for _, request := range []string{"GET" + rule, "DELETE" + rule, "GET" + group, "DELETE" + group} {
		other.Do(t, 404, request, "")
	}
	other.Do(t, 400, "POST"+serversAPI, bodyOfServer(t, other, `, "security_groups": [{"name": "`+g.ID+`"}]`))
	c.NewUserWith(t, "firewall", "-role", "viewer", "-stack", "firewall").Do(t, 403, "DELETE"+rule, "")

	id := bootServer(t, u, `, "security_groups": [{"name": "web"}, {"name": "default"}]`)
	u.Do(t, 409, "DELETE"+group, "")
	u.Do(t, 204, "DELETE"+rule, "")
	u.Do(t, 404, "GET"+rule, "")
	for _, name := range []string{"web", "default"} {
		u.Do(t, 202, "POST"+serversAPI+id+"/action", `{"removeSecurityGroup": {"name": "`+name+`"}}`)
	}
	awaitField(t, u, "[]", "GET"+serversAPI+id+"/os-security-groups", "security_groups")
	u.Do(t, 204, "DELETE"+group, "")
	awaitField(t, u, "[map[name:default]]", "GET"+neutronAPI+"security-groups?fields=name", "security_groups")
	removeServer(t, u, id)
}

func TestPorts(t *testing.T) {
	t.Parallel()
	c, ctx := cloudtest.Shared(t), t.Context()
	u, other := c.NewUser(t, "ports"), c.NewUser(t, "ports-other")
	neutron := gopher(t, u, openstack.NewNetworkV2)
	pages := orFatal(subnets.List(neutron, subnets.ListOpts{Name: "lan"}).AllPages(ctx))(t)
	lan := orFatal(subnets.ExtractSubnets(pages))(t)[0]
	if lan.CIDR != "10.20.0.0/16" || lan.AllocationPools[0].Start != "10.20.0.2" {
		t.Errorf("the subnet is %+v", lan)
	}
	port := orFatal(ports.Create(ctx, neutron, ports.CreateOpts{NetworkID: lan.NetworkID, Name: "front"}).Extract())(t)
	ip, withPort := port.FixedIPs[0].IPAddress, `, "networks": [{"port": "`+port.ID+`"}]`
	other.Do(t, 409, "POST"+neutronAPI+"ports",
		fmt.Sprintf(`{"port": {"network_id": %q, "fixed_ips": [{"ip_address": %q}]}}`, lan.NetworkID, ip))
	other.Do(t, 400, "POST"+serversAPI,
		bodyOfServer(t, other, fmt.Sprintf(`, "networks": [{"uuid": %q, "fixed_ip": %q}]`, lan.NetworkID, ip)))
	other.Do(t, 400, "POST"+serversAPI, bodyOfServer(t, other, withPort))
	other.Do(t, 404, "DELETE"+neutronAPI+"ports/"+port.ID, "")
	u.Do(t, 403, "PUT"+neutronAPI+"ports/"+port.ID, `{"port": {"port_security_enabled": false}}`)

	id := bootServer(t, u, withPort)
	nics := orFatal(attachinterfaces.ExtractInterfaces(
		orFatal(attachinterfaces.List(gopher(t, u, openstack.NewComputeV2), id).AllPages(ctx))(t)))(t)
	if len(nics) != 1 || nics[0].PortID != port.ID || nics[0].MACAddr != port.MACAddress ||
		nics[0].FixedIPs[0].IPAddress != ip {
		t.Errorf("the server has %+v, want %+v", nics, port)
	}
	u.Do(t, 409, "POST"+serversAPI, bodyOfServer(t, u, withPort))
	u.Do(t, 409, "DELETE"+neutronAPI+"ports/"+port.ID, "")
	u.Do(t, 409, "POST"+serversAPI+id+"/os-interface", `{"interfaceAttachment": {"port_id": "`+port.ID+`"}}`)
	u.Do(t, 400, "GET"+neutronAPI+"ports?colour=red", "")
	awaitField(t, u, id, "GET"+neutronAPI+"ports?fixed_ips=ip_address%3D"+ip, "ports", 0, "device_id")
	awaitField(t, other, "[]", "GET"+neutronAPI+"ports?device_id="+id, "ports")

	ids := []string{u.Do(t, 200, "GET"+neutronAPI+"security-groups?name=default", "").Text("security_groups", 0, "id")}
	port = orFatal(ports.Update(ctx, neutron, port.ID, ports.UpdateOpts{SecurityGroups: &ids}).Extract())(t)
	if !slices.Equal(port.SecurityGroups, ids) || port.Name != "front" {
		t.Errorf("after the update: %+v", port)
	}
	awaitField(t, u, "[map[name:default]]", "GET"+serversAPI+id, "server", "security_groups")
	removeServer(t, u, id)
	u.Do(t, 204, "DELETE"+neutronAPI+"ports/"+port.ID, "")
	awaitField(t, u, "PortNotFound", "GET"+neutronAPI+"ports/"+port.ID, "NeutronError", "type")
}

func TestAFolderKeepsItsGroupsAndVolumes(t *testing.T) {
	t.Parallel()
	c := cloudtest.Shared(t)
	c.Apply(t, "written", `
novaplan { stack = "written" }
security_group "ssh" {
  ingress {
    protocol = "tcp"
    ports    = [22]
  }
}
volume "data" { size = 2 }`)
	u := c.NewUser(t, "written")
	g := u.Do(t, 200, "GET"+neutronAPI+"security-groups", "")
	if g.Get("security_groups", 1) != nil || g.Get("security_groups", 0, "security_group_rules", 3) == nil {
		t.Errorf("want one group with two rules for each IP version: %s", g.Body)
	}
	volume := u.Do(t, 200, "GET"+volumesAPI+"detail?name=data&status=available&size=2", "").Text("volumes", 0, "id")
	group := g.Text("security_groups", 0, "id")
	for request, body := range map[string]string{
		"DELETE" + neutronAPI + "security-groups/" + group: "",
		"POST" + neutronAPI + "security-groups":            `{"security_group": {"name": "a"}}`,
		"DELETE" + volumesAPI + volume:                     "",
		"POST" + volumesAPI:                                `{"volume": {"size": 1}}`,
	} {
		if r := u.Do(t, 409, request, body); !strings.Contains(string(r.Body), "belongs to a folder") {
			t.Errorf("%s: %s", request, r.Body)
		}
	}
}

func TestNetworkAndVolumeCommands(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	u := cloudtest.Shared(t).NewUser(t, "cables")
	sh := u.Shell(t)
	sh.Expect("lan", "network list")
	sh.Fail("network blocks", "network create other")
	sh.Run("security group create web")
	sh.Run("security group rule create --protocol tcp --dst-port 22 default")
	sh.Expect("22:22", "security group rule list default")
	sh.Run("port create --network lan front")
	id := sh.Run("server create --flavor m1.tiny --image debian --port front -f value -c id vm")
	awaitField(t, u, "ACTIVE", "GET"+serversAPI+id, "server", "status")
	sh.Expect("front", "port list --server vm")
	sh.Run("server add security group vm web")
	sh.Run("server remove security group vm default")
	awaitField(t, u, "[map[name:web]]", "GET"+serversAPI+id, "server", "security_groups")

	volume := sh.Run("volume create --size 1 --type vms --property use=db -f value -c id data")
	awaitVolume(t, u, volume, "available")
	sh.Run("volume set --size 2 --property tier=1 data")
	awaitVolume(t, u, volume, "available")
	sh.Run("server add volume vm data")
	awaitVolume(t, u, volume, "in-use")
	sh.Expect("Attached to vm on /dev/vdb", "volume list")
	sh.Run("server remove volume vm data")
	awaitVolume(t, u, volume, "available")
	sh.Run("volume delete data")
	removeServer(t, u, id)
}

// A server gets a second NIC on its network and one from a port, and loses its first.
func TestAttachInterfaces(t *testing.T) {
	t.Parallel()
	u, ctx := cloudtest.Shared(t).NewUser(t, "interfaces"), t.Context()
	nova, id := gopher(t, u, openstack.NewComputeV2), bootServer(t, u, "")
	path := serversAPI + id + "/os-interface"
	pages := orFatal(attachinterfaces.List(nova, id).AllPages(ctx))(t)
	first := orFatal(attachinterfaces.ExtractInterfaces(pages))(t)[0]
	port := orFatal(ports.Create(ctx, gopher(t, u, openstack.NewNetworkV2),
		ports.CreateOpts{NetworkID: first.NetID}).Extract())(t)
	var added []*attachinterfaces.Interface
	for _, opts := range []attachinterfaces.CreateOpts{{NetworkID: first.NetID}, {PortID: port.ID}} {
		nic := orFatal(attachinterfaces.Create(ctx, nova, id, opts).Extract())(t)
		awaitField(t, u, nic.FixedIPs[0].IPAddress, "GET"+path+"/"+nic.PortID,
			"interfaceAttachment", "fixed_ips", 0, "ip_address")
		added = append(added, nic)
	}
	if added[1].PortID != port.ID {
		t.Errorf("port %s became %+v", port.ID, added[1])
	}
	u.Do(t, 400, "POST"+path, fmt.Sprintf(`{"interfaceAttachment": {"net_id": %q, "port_id": "x"}}`, first.NetID))
	u.Do(t, 404, "DELETE"+path+"/x", "")
	u.Do(t, 202, "DELETE"+path+"/"+first.PortID, "")
	for i, nic := range added {
		awaitField(t, u, nic.MACAddr, "GET"+path, "interfaceAttachments", i, "mac_addr")
	}
	removeServer(t, u, id)
}
